# The rights that Highlander needs for leases in its namespace, and no others.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: highlander
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: highlander
rules:
  - apiGroups: ["coordination.k8s.io"]
    resources: ["leases"]
    # No resourceNames: each node has a Lease with a random name.
    # highlander status needs only list and watch.
    verbs: ["get", "list", "watch", "create", "update", "delete"]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: highlander
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: highlander
subjects:
  - kind: ServiceAccount
    name: highlander
