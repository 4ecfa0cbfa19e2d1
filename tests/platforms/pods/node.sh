#!/usr/bin/env bash
# Is PID 1 in the namespaces that cluster.sh creates: prepares them, and starts Kubernetes.
set -euo pipefail
[ $$ = 1 ] || { echo "node.sh: use cluster.sh, which starts this in new namespaces" >&2; exit 2; }

dir=$1 node=$2 services=$3
cp "$(dirname "$0")"/config/* "$dir"
cd "$dir"

# The machine's /proc still has this process under the number by which it is known outside.
read -r outer_pid _ </proc/self/stat

mount_kernel_files() {
	mount -t proc proc /proc
	mount -t sysfs -o ro sysfs /sys
	mount -t tmpfs tmpfs /sys/fs/cgroup
	while read -r target type options; do
		mkdir "$target"
		mount -t "$type" -o "$options" "$type" "$target"
	done <hierarchies

	# These settings belong to the whole machine, so nothing may change them. The kubelet insists on
	# certain values, and reads them from ordinary files here.
	for group in fs kernel vm; do
		mount --bind -o ro "/proc/sys/$group" "/proc/sys/$group"
	done
	for setting in kernel/{panic=10,panic_on_oops=1,keys/root_maxbytes=25000000,keys/root_maxkeys=1000000} \
		vm/{overcommit_memory=1,panic_on_oom=0}; do
		file=$(mktemp -p "$dir" sysctl.XXXXXX)
		echo "${setting#*=}" >"$file"
		mount --bind "$file" "/proc/sys/${setting%=*}"
	done
}

# mount_state keeps all that the components write away from the machine's directories.
mount_state() {
	mkdir lib pod-logs
	mount --bind lib /var/lib
	mount --bind pod-logs /var/log
	mount -t tmpfs tmpfs /run
	mkdir /run/cni
	cp pods.conflist /run/cni
	echo "nameserver $node" >resolv.conf
	mount --bind resolv.conf /etc/resolv.conf
	mount --make-rshared / # for the kubelet; unshare has already detached the machine's mounts
}

create_network() {
	hostname node
	ip link set lo up
	ip link add pods address 02:00:00:00:00:01 type bridge # or its address changes as pods come and go
	ip address add "$node/24" dev pods
	ip link set pods up
	ip route add "$services" dev pods
}

# create_credentials makes one certificate for all purposes. Its holder is an administrator.
create_credentials() {
	openssl req -x509 -days 30 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc -keyout key.pem -out cert.pem \
		-subj /O=system:masters/CN=admin -addext "subjectAltName = IP:$node, IP:${services%.*}.1"
}

# launch PROGRAM ARGUMENT...
launch() { "$@" &>"log/$1" & }

mount_kernel_files
mount_state
create_network
create_credentials
unset {HTTP,HTTPS}_PROXY {http,https}_proxy
echo "$outer_pid" >pid.new
mv pid.new pid

launch containerd --config containerd.toml
launch etcd --data-dir /run/etcd
launch kube-apiserver --etcd-servers http://127.0.0.1:2379 --advertise-address "$node" --service-cluster-ip-range "$services" \
	--tls-cert-file cert.pem --tls-private-key-file key.pem --client-ca-file cert.pem --authorization-mode RBAC \
	--service-account-issuer test --service-account-key-file cert.pem --service-account-signing-key-file key.pem \
	--kubelet-client-certificate cert.pem --kubelet-client-key key.pem --kubelet-preferred-address-types InternalIP
until kubectl --kubeconfig kubeconfig --cache-dir cache get --raw /readyz; do sleep 0.5; done

launch kube-controller-manager --kubeconfig kubeconfig --leader-elect=false --secure-port 0 --kube-api-qps 100 \
	--root-ca-file cert.pem --service-account-private-key-file key.pem --flex-volume-plugin-dir /run/volume-plugins
launch kube-scheduler --kubeconfig kubeconfig --leader-elect=false --secure-port 0
launch kubelet --kubeconfig kubeconfig --config kubelet.yaml --node-ip "$node"
launch coredns -conf Corefile
until kubectl --kubeconfig kubeconfig --cache-dir cache get node/node; do sleep 0.5; done

# The size of the connection tracking table belongs to the whole machine, too.
launch kube-proxy --kubeconfig kubeconfig --conntrack-max-per-core 0 --oom-score-adj 0 --masquerade-all
wait
