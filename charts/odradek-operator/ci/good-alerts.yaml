alerts: {enabled: true, labels: {release: prometheus}}
volumes: {replace: false}
