# The rights that "--service gateway" needs. A named targetPort also needs "get" on pods.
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
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: gateway-endpoints
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: gateway-endpoints}
subjects:
  - {kind: ServiceAccount, name: highlander}
