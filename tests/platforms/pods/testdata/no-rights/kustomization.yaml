# The shipped worker without its RoleBinding.
resources: [../../../../../deploy/kubernetes/worker]
replicas: [{name: worker, count: 1}]
patches:
  - patch: "{$patch: delete, apiVersion: rbac.authorization.k8s.io/v1, kind: RoleBinding, metadata: {name: worker}}"
  - target: {kind: Deployment}
    patch: |
      - {op: test, path: /spec/template/spec/containers/0/command/2, value: --id}
      - {op: replace, path: /spec/template/spec/containers/0/command/3, value: no-rights}
      - {op: remove, path: /spec/minReadySeconds}
