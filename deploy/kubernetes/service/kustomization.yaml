# A server that runs on one of three replicas, and a Service that reaches only that one.
resources: [../rbac, role.yaml, service.yaml, deployment.yaml, budget.yaml]

# An account of its own, so that deleting another example leaves this one its rights.
patches:
  - target: {name: highlander}
    patch: "- {op: replace, path: /metadata/name, value: api}"
