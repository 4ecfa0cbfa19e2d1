# The rights that "--service gateway" needs. A named targetPort also needs "get" on pods.
# A cluster administrator has to apply them: a namespace's admin may not write EndpointSlices.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: gateway-endpoints
rules:
  - apiGroups: [""]
    resources: [services]
    resourceNames: [gateway]
    verbs: [get]
  - apiGroups: [discovery.k8s.io]
    resources: [endpointslices]
    verbs: [create]  # Kubernetes cannot limit this verb to a name
  - apiGroups: [discovery.k8s.io]
    resources: [endpointslices]
    resourceNames: [gateway-highlander-ipv4, gateway-highlander-ipv6]
    verbs: [get, update]
  # OpenShift asks for this right before it accepts a pod's address. Elsewhere it has no effect.
  - apiGroups: [discovery.k8s.io]
    resources: [endpointslices/restricted]
    resourceNames: [gateway-highlander-ipv4, gateway-highlander-ipv6]
    verbs: [create]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: gateway-endpoints
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: gateway-endpoints}
subjects:
  - {kind: ServiceAccount, name: highlander}
