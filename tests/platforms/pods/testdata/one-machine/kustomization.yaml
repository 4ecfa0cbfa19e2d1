# The example "embedded" for the test cluster, which has only one machine.
resources: [../../../../../deploy/kubernetes/embedded]
patches:
  - target: {kind: Deployment}
    patch: '[{"op": "remove", "path": "/spec/template/spec/affinity"}]'
