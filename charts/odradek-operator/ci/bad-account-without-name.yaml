# Refused with: serviceAccount.name
serviceAccount: {create: false}
