# Refused with: instal
crds: {instal: false}
