# Refused with: POD_NAME
env: [{name: POD_NAME, value: same}]
