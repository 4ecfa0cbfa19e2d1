# A migration that succeeds before each replica starts. It runs in one pod at a time, with the
# exceptions in docs/caveats.md.
resources: [../rbac, deployment.yaml, budget.yaml]

# An account of its own, so that deleting another example leaves this one its rights.
patches:
  - target: {name: highlander}
    patch: "- {op: replace, path: /metadata/name, value: shop}"
