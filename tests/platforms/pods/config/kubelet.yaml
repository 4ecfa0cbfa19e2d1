apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
authentication: {x509: {clientCAFile: cert.pem}}
clusterDNS: [10.244.0.1]
clusterDomain: cluster.local
resolvConf: ""
syncFrequency: 10s  # by default, a changed ConfigMap takes a minute to reach a pod

# Leave the machine as it is, and accept it as it is.
protectKernelDefaults: true
oomScoreAdj: 0
maxOpenFiles: 4096
volumePluginDir: /run/volume-plugins
failCgroupV1: false
failSwapOn: false
evictionHard: {memory.available: 1Mi}
imageGCHighThresholdPercent: 100
