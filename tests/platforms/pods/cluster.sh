#!/usr/bin/env bash
# Runs Kubernetes on one node, with real pods, Services and DNS, in namespaces of its own.
#
#   cluster.sh up                      starts a cluster, and prints its directory
#   cluster.sh run DIR COMMAND...      runs a command in it, such as kubectl or ctr
#   cluster.sh load DIR NAME PROGRAM   adds an image with PROGRAM and the example programs
#   cluster.sh down DIR                removes it, with its processes, cgroups and files
#   cluster.sh hold                    is "up", and "down" when standard input ends
#   cluster.sh check                   says what this machine lacks
#
# It needs root, cgroup v1, and programs that .ci/install installs. The cluster has no route to
# the outside. It has the images that deploy/kubernetes names, built from this checkout; their
# example programs are in app/. The components log to DIR/log.
set -euo pipefail

self=$(realpath "$0")
here=$(dirname "$self")
node=10.244.0.1 # config/ has these two as well
services=10.96.0.0/24

fail() { echo "cluster.sh: $*" >&2; exit 1; }

# await SECONDS COMMAND... repeats a command until it succeeds.
await() {
	local deadline=$((SECONDS + $1))
	until "${@:2}" &>/dev/null; do
		[ "$SECONDS" -lt "$deadline" ] || fail "timed out: ${*:2}"
		sleep 0.3
	done
}

# hierarchies prints the mount point, type and options of each cgroup hierarchy.
hierarchies() { findmnt --raw --noheadings --types cgroup,cgroup2 --output TARGET,FSTYPE,FS-OPTIONS; }

check() {
	[ "$EUID" = 0 ] || fail "needs root"
	for program in busybox containerd coredns ctr etcd go ip iptables kube-{apiserver,controller-manager,proxy,scheduler} \
		kubectl kubelet openssl runc /usr/lib/cni/bridge; do
		type -P "$program" >/dev/null || fail "needs $program"
	done
	! ldd "$(type -P busybox)" &>/dev/null || fail "needs a static busybox"
	[ -w /sys/fs/cgroup/memory/cgroup.procs ] || fail "needs cgroup v1, as its kubelet is not set up for cgroup v2"
	unshare --cgroup --mount --net --pid --fork true || fail "needs the right to create namespaces"
}

# create_cgroups creates one cgroup in each hierarchy, below the caller's, whose limits so apply.
create_cgroups() {
	local mount own group
	while read -r mount _; do
		own=$(grep -rlx --include cgroup.procs $$ "$mount" 2>/dev/null || true) # other cgroups come and go
		[ -n "$own" ] || fail "cannot find this process in $mount"
		group=${own%/*}/${dir##*/}
		echo "$group" >>"$dir/cgroups"
		mkdir "$group"
		if [ -e "$group/cpuset.cpus" ]; then
			cat "$group/../cpuset.cpus" >"$group/cpuset.cpus"
			cat "$group/../cpuset.mems" >"$group/cpuset.mems"
		fi
		# On a busy machine, the whole cluster would otherwise get the CPU time of one process.
		[ ! -e "$group/cpu.shares" ] || echo 8192 >"$group/cpu.shares"
	done <"$dir/hierarchies"
}

start() {
	check
	dir=$(mktemp -d --tmpdir highlander-pods-XXXXXX)
	mkdir "$dir/log"
	echo "$PATH" >"$dir/path"
	: >"$dir/cgroups"
	trap '[ $? = 0 ] || tail -n 5 "$dir"/log/* >&2 || true; down' EXIT
	trap 'exit 1' HUP INT PIPE TERM

	hierarchies >"$dir/hierarchies"
	create_cgroups
	(
		while read -r group; do echo "$BASHPID" >"$group/cgroup.procs"; done <"$dir/cgroups"
		exec setsid unshare --cgroup --ipc --mount --net --pid --uts --fork --kill-child "$here/node.sh" "$dir" "$node" "$services"
	) </dev/null &>"$dir/log/node" &
	disown

	build_programs
	await 60 test -e "$dir/pid"
	await 120 run ctr version
	import_image localhost/pause:1 "$dir/bin/pause"
	import_image registry.example/highlander:1 "$dir/bin/highlander"
	import_image registry.example/vendor:1 "$dir/bin/worker"
	load registry.example/app:1 "$dir/bin/highlander"

	await 180 run kubectl wait --for condition=Ready node/node
	await 120 run kubectl get serviceaccount default
	await 120 run kubectl --server "https://${services%.*}.1" get --raw /readyz # through kube-proxy's rules
	echo "$dir"
}

# build_programs builds highlander as "make dist" does, and the files of an application's image.
build_programs() {
	mkdir -p "$dir/bin" "$dir/app/bin" "$dir/app/usr/bin"
	CGO_ENABLED=0 go -C "$here/../../.." build -trimpath -ldflags '-s -w' -o "$dir/bin" \
		./cmd/highlander ./packaging/image ./tests/platforms/pods/app
	ln "$dir/bin/app" "$dir/bin/pause"
	ln "$dir/bin/app" "$dir/bin/worker"

	cp "$dir/bin/app" "$(type -P busybox)" "$dir/app/bin"
	for program in api client migrate report web worker; do
		ln -s /bin/app "$dir/app/usr/bin/$program"
	done
	for program in $(busybox --list); do
		[ -e "$dir/app/bin/$program" ] || ln -s busybox "$dir/app/bin/$program"
	done
}

# import_image NAME PROGRAM [DIRECTORY]
import_image() {
	"$dir/bin/image" -name "$1" -o "$dir/image.tar" "${@:2}"
	run ctr images import "$dir/image.tar" >/dev/null
}

load() { import_image "$1" "$2" "$dir/app"; }

run() {
	nsenter --target "$(<"$dir/pid")" --cgroup --ipc --mount --net --pid --uts --wd="$PWD" \
		env PATH="$(<"$dir/path")" KUBECONFIG="$dir/kubeconfig" KUBECACHEDIR="$dir/cache" \
		CONTAINERD_NAMESPACE=k8s.io NO_PROXY='*' no_proxy='*' "$@"
}

# remove_cgroup kills the processes of a cgroup, and removes it with the cgroups below it. Among
# them is the node's PID 1, whose end takes all other processes, the mounts and the network along.
remove_cgroup() {
	[ -d "$1" ] || return 0
	xargs --no-run-if-empty kill -KILL <"$1/cgroup.procs"
	find "$1" -depth -type d -delete
}

down() {
	trap '' HUP INT PIPE TERM
	while read -r group; do await 60 remove_cgroup "$group"; done <"$dir/cgroups"
	rm -rf --one-file-system "$dir"
}

case $#:${1-} in
1:check) check ;;
1:up)
	start
	trap - EXIT
	;;
1:hold)
	start
	while read -r _; do :; done
	;;
2:down | 4:load | [3-9]:run | ??*:run)
	[ -f "$2/hierarchies" ] || fail "$2 is not the directory of a cluster"
	dir=$(realpath "$2")
	"$1" "${@:3}"
	;;
*)
	sed -n '2,/^set /s/^# \?//p' "$self" >&2
	exit 2
	;;
esac
