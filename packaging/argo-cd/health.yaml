# Health checks for the operator's resources. This file is a patch for Argo CD's ConfigMap:
#   kubectl patch configmap argocd-cm --namespace argocd --type merge --patch-file packaging/argo-cd/health.yaml
# The script uses none of the libraries of Lua that Argo CD switches off.
data:
  resource.customizations.health.kafka.odradek.io_KafkaCluster: &check |
    local spec, status = obj.spec or {}, obj.status or {}
    local conditions = {}
    for _, condition in ipairs(status.conditions or {}) do
      conditions[condition.type] = condition
    end
    local function holds(name)
      return conditions[name] ~= nil and conditions[name].status == "True"
    end
    local function health(word, condition)
      return {status = word, message = condition.reason .. ": " .. condition.message}
    end

    if conditions.Ready == nil or (status.observedGeneration or 0) < obj.metadata.generation then
      return {status = "Progressing", message = "Waiting for the operator"}
    end
    -- A stalled resource may still serve, and be Ready. But it is not as Git describes it.
    if holds("Stalled") then
      return health("Degraded", conditions.Stalled)
    end
    local is_held = conditions.Ready.reason == "Rolling" and (spec.rollout or {}).paused
    if conditions.Ready.reason == "Paused" or conditions.Ready.reason == "WaitingForMirror" or is_held then
      return health("Suspended", conditions.Ready)
    end
    if holds("Ready") and not holds("Reconciling") then
      return health("Healthy", conditions.Ready)
    end
    return health("Progressing", conditions.Ready)
  resource.customizations.health.kafka.odradek.io_KafkaTopic: *check
  resource.customizations.health.kafka.odradek.io_KafkaUser: *check
  resource.customizations.health.kafka.odradek.io_KafkaMirror: *check
  resource.customizations.health.kafka.odradek.io_KafkaConnect: *check
  resource.customizations.health.kafka.odradek.io_KafkaConnector: *check
