# Refused with: repository
image: {repository: ""}
