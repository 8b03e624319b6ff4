# Refuses the pods that OpenShift's restricted-v2 would refuse for their ids. OpenShift also fills in
# ids that are missing, which a validating policy cannot do.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: random-uid}
spec:
  matchConstraints:
    resourceRules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods]}]
  variables:
    - name: user
      expression: int(namespaceObject.metadata.annotations['openshift.io/sa.scc.uid-range'].split('/')[0])
    - name: group
      expression: int(namespaceObject.metadata.annotations['openshift.io/sa.scc.supplemental-groups'].split('/')[0])
  validations:
    - expression: object.spec.securityContext.runAsUser - variables.user in [0, 1]
      message: runAsUser must be in the range of the namespace
    - expression: object.spec.securityContext.fsGroup == variables.group
      message: fsGroup must be the first group of the namespace
    - expression: >-
        (object.spec.containers + object.spec.?initContainers.orValue([]))
        .all(it, !it.?securityContext.?runAsUser.hasValue())
      message: a container must have the user of its pod
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: random-uid}
spec:
  policyName: random-uid
  validationActions: [Deny]
  matchResources:
    namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: random-uid}}
