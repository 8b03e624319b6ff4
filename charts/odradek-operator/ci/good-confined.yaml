# One namespace is in both lists, and one looks like a number.
namespaces: {managed: [kafka, "2024"], applications: [shop, kafka]}
secretBackup: {enabled: false}
