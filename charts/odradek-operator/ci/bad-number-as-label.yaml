# Refused with: cost-center
podLabels: {cost-center: 42}
