# A server that runs on every replica, and a Service that reaches only the leader. The standbys
# are warm, so a hand-over does not wait for the server to start.
resources: [../rbac, role.yaml, service.yaml, deployment.yaml, budget.yaml]

# An account of its own, so that deleting another example leaves this one its rights.
patches:
  - target: {name: highlander}
    patch: "- {op: replace, path: /metadata/name, value: gateway}"
