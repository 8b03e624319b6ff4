# Refused with: applications
namespaces: {managed: [kafka], applications: [team-*]}
