# The API server refuses to lower the replicas of the StatefulSets of the cluster demo.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: no-shrinking}
spec:
  matchConstraints:
    objectSelector: {matchLabels: {kafka.odradek.io/cluster: demo}}
    resourceRules:
      - {apiGroups: [apps], apiVersions: [v1], operations: [UPDATE], resources: [statefulsets]}
  validations:
    - expression: oldObject.spec.replicas <= object.spec.replicas
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: no-shrinking}
spec: {policyName: no-shrinking, validationActions: [Deny]}
