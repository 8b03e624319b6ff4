# Refused with: needs namespaces.managed
namespaces: {applications: [shop]}
