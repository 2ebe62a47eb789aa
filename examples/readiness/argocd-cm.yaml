# Accepts one available replica for default/my-app-redleader. Argo CD has one health check per kind, so this one also
# covers all other Deployments. Merge it into your existing ConfigMap.
apiVersion: v1
kind: ConfigMap
metadata:
  name: argocd-cm
  namespace: argocd
data:
  resource.customizations.health.apps_Deployment: |
    local status = obj.status or {}
    local updated, available = status.updatedReplicas or 0, status.availableReplicas or 0
    local needed, stuck = updated, false
    if obj.metadata.namespace == "default" and obj.metadata.name == "my-app-redleader" then
      if updated > 1 then needed = 1 end
    else
      for _, condition in ipairs(status.conditions or {}) do
        stuck = stuck or condition.reason == "ProgressDeadlineExceeded"
      end
    end
    if obj.spec.paused then
      return {status = "Suspended", message = "Deployment is paused"}
    elseif obj.metadata.generation > (status.observedGeneration or 0) then
      return {status = "Progressing", message = "the change has not been seen yet"}
    elseif stuck then
      return {status = "Degraded", message = "Deployment exceeded its progress deadline"}
    elseif updated < obj.spec.replicas or (status.replicas or 0) > updated or available < needed then
      return {status = "Progressing", message = available .. " of " .. needed .. " replicas are available"}
    end
    return {status = "Healthy", message = ""}
