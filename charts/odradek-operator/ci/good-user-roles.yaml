userRoles: {enabled: true}
