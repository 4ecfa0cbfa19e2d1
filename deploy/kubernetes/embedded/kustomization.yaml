# A command that runs on one of three replicas, which form an embedded cluster.
# The pods wait until you have created their key:
#
#   head -c 32 /dev/urandom | base64 | kubectl create secret generic embedded --from-file key=/dev/stdin
resources: [service.yaml, deployment.yaml, budget.yaml]
