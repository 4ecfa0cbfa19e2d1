#!/usr/bin/env bash
# Runs up to nine hosts, h1, h2 and so on, each with a real Docker engine and Compose.
#
#   hosts.sh up COUNT                  starts them, and prints their directory
#   hosts.sh run DIR HOST COMMAND...   runs a command on a host, in the current directory
#   hosts.sh cut|heal DIR HOST         disconnects a host from the network, or reconnects it
#   hosts.sh off|boot DIR HOST         cuts a host's power, or boots it with its images and volumes
#   hosts.sh down DIR                  removes everything: processes, cgroups and files
#   hosts.sh hold COUNT                is "up", and "down" when standard input ends
#   hosts.sh check                     says what this machine lacks
#
# It needs root on Debian, and cgroup v2, which may be mounted beside v1. The first start unpacks
# Debian's engine and conda-forge's Compose into ~/.cache/highlander-engine.
#
# Host hN has the address 10.77.0.N. The host "hub", also named db.internal, has no engine. Their
# network has no route to the outside, so no image can be pulled; each engine gets the image
# "busybox". A host has its own /etc, /run and /var/lib, and sees the machine's other files.
set -euo pipefail

self=$(realpath "$0")
tools=${XDG_CACHE_HOME:-$HOME/.cache}/highlander-engine
compose_version=5.5.1
subnet=10.77.0
PATH=$PATH:/usr/sbin

fail() { echo "hosts.sh: $*" >&2; exit 1; }

# await COMMAND... repeats a command until it succeeds.
await() {
	local deadline=$((SECONDS + 180))
	until "$@" &>/dev/null; do
		[ "$SECONDS" -lt "$deadline" ] || fail "timed out: $*"
		sleep 0.2
	done
}

own_cgroup() { echo "$(findmnt --first-only --noheadings --types cgroup2 --output TARGET)$(sed -n 's/^0:://p' /proc/self/cgroup)"; }

check() {
	local program programs=(flock ip iptables nsenter pgrep setpriv unshare)
	[ "$EUID" = 0 ] || fail "needs root"
	[ -d "$tools" ] || programs+=(apt-get micromamba)
	for program in "${programs[@]}"; do
		type -P "$program" >/dev/null || fail "needs $program"
	done
	[ -w "$(own_cgroup)/cgroup.procs" ] || fail "needs cgroup v2"
	unshare --cgroup --mount --net --pid --fork true || fail "needs the right to create namespaces"
}

# unpack_tools does not install the packages, because that would start an engine on this machine.
unpack_tools() (
	mkdir -p "${tools%/*}"
	exec 9>"$tools.lock" # tests start their hosts in parallel
	flock 9
	[ ! -d "$tools" ] || exit 0

	rm -rf --one-file-system "$tools.new"
	mkdir -p "$tools.new"
	cd "$tools.new"
	apt-get -qq update
	apt-get -qq -o APT::Sandbox::User=root download busybox-static containerd docker.io runc tini
	for package in *.deb; do dpkg --extract "$package" .; done
	ln -sf tini-static usr/bin/docker-init
	micromamba create -q -y -p "$PWD/conda" -c conda-forge "docker-compose=$compose_version"
	find conda -type f -name docker-compose -exec cp {} usr/bin \;

	mkdir -p image/{bin,etc,usr/bin}
	mkdir -m 1777 image/tmp
	cp bin/busybox image/bin
	for program in $(bin/busybox --list); do
		[ -e "image/bin/$program" ] || ln -s busybox "image/bin/$program"
	done
	printf '%s\n' root:x:0:0::/:/bin/sh app:x:1000:1000::/:/bin/sh >image/etc/passwd
	printf '%s\n' root:x:0: app:x:1000: >image/etc/group
	tar -C image -cf busybox.tar .

	rm -r conda image ./*.deb
	mv "$tools.new" "$tools"
)

# start COUNT
start() {
	check
	unpack_tools >&2

	dir=$(mktemp -d --tmpdir highlander-docker-XXXXXX)
	chmod 755 "$dir"
	mkdir -p "$dir/log" "$dir/client/cli-plugins"
	ln -s "$tools" "$dir/tools"
	ln -s "$tools/usr/bin/docker-compose" "$dir/client/cli-plugins"
	echo "$(own_cgroup)/${dir##*/}" >"$dir/cgroup"
	trap '[ $? = 0 ] || tail -n 5 "$dir"/log/* >&2 || true; down' EXIT
	trap 'exit 1' HUP INT PIPE TERM
	mkdir "$(<"$dir/cgroup")"

	create_namespaces hub
	run hub ip link add hub address 02:00:00:00:00:fe up type bridge
	run hub ip address add "$subnet.254/24" dev hub
	for number in $(seq "$1"); do
		boot "h$number"
		run "h$number" docker import "$tools/busybox.tar" busybox >/dev/null
	done
	echo "$dir"
}

# create_namespaces HOST
create_namespaces() {
	local group
	group=$(<"$dir/cgroup")/$1
	mkdir -p "$group" "$dir/$1"/{etc,etc-work}
	rm -f "$dir/$1/ready"
	(
		echo "$BASHPID" >"$group/cgroup.procs"
		exec setsid unshare --cgroup --ipc --mount --net --pid --uts --fork --kill-child --mount-proc "$self" init "$dir" "$1"
	) </dev/null &>>"$dir/log/$1" &
	disown
	await test -e "$dir/$1/ready"
	pgrep --parent $! >"$dir/$1.pid"
}

# init HOST is the first process of a host.
init() {
	[ $$ = 1 ] || fail "init is only for a new host"
	cd "$dir/$1"
	hostname "$1"
	ip link set lo up

	for path in /dev/shm /opt /run /var/lib; do mount -t tmpfs tmpfs "$path"; done
	mount -t overlay -o lowerdir=/etc,upperdir=etc,workdir=etc-work overlay /etc
	rm -f /etc/hosts /etc/resolv.conf
	echo "nameserver $subnet.254" >/etc/resolv.conf
	{
		echo 127.0.0.1 localhost registry.example # so that a pull fails at once
		echo "$subnet.254 hub db.internal"
		for number in {1..9}; do echo "$subnet.$number h$number"; done
	} >/etc/hosts

	# The other settings belong to the whole machine, so the engine must not change them.
	for path in /proc/sys/*; do
		[ "$path" = /proc/sys/net ] || mount --bind -o ro "$path" "$path"
	done
	mount -t sysfs -o ro sysfs /sys
	mount -t cgroup2 cgroup2 /sys/fs/cgroup
	mount --make-rshared / # for the engine; unshare has already detached the machine's mounts

	touch ready
	exec "$dir/tools/usr/bin/tini-static" sleep infinity
}

boot() {
	local home=$dir/$1 number=${1#h}
	create_namespaces "$1"
	ip link add "$1" netns "$(<"$dir/hub.pid")" type veth peer name eth0 address "02:00:00:00:00:0$number" netns "$(<"$dir/$1.pid")"
	run "$1" sh -ec "ip address add $subnet.$number/24 dev eth0; ip link set eth0 up; ip route add default via $subnet.254"
	heal "$1"

	printf '%s\n' 'version = 2' 'disabled_plugins = ["io.containerd.grpc.v1.cri"]' >"$home/containerd.toml"
	echo '{}' >"$home/daemon.json"
	daemon "$1" containerd --config "$home/containerd.toml" --root "$home/containerd"
	daemon "$1" dockerd --config-file "$home/daemon.json" --data-root "$home/docker" --group root \
		--containerd /run/containerd/containerd.sock --cgroup-parent /containers --exec-opt native.cgroupdriver=cgroupfs
	await run "$1" docker version
}

# daemon HOST COMMAND...
daemon() { run "$1" setsid --fork "${@:2}" </dev/null &>>"$dir/log/$1"; }

run() (
	echo "$BASHPID" >"$(<"$dir/cgroup")/$1/cgroup.procs"
	exec nsenter --target "$(<"$dir/$1.pid")" --cgroup --ipc --mount --net --pid --uts \
		setpriv --bounding-set -sys_module,-sys_rawio,-sys_time,-syslog \
		env --ignore-environment --chdir "$PWD" HOME="$dir/$1" DOCKER_CONFIG="$dir/client" \
		PATH="$dir/tools/usr/bin:$dir/tools/usr/sbin:/usr/sbin:/usr/bin:/sbin:/bin" "${@:2}"
)

cut() { run hub ip link set "$1" nomaster; }
heal() { run hub ip link set "$1" master hub up; }

off() {
	run hub ip link delete "$1" # first, so that no connection is closed
	kill_cgroup "$(<"$dir/cgroup")/$1"
}

# kill_cgroup PATH kills all processes in a cgroup and below it, and removes it.
kill_cgroup() {
	[ -d "$1" ] || return 0
	echo 1 >"$1/cgroup.kill"
	await find "$1" -depth -type d -delete
}

down() {
	trap '' HUP INT PIPE TERM
	kill_cgroup "$(<"$dir/cgroup")"
	rm -rf --one-file-system "$dir"
}

case $#:${1-} in
1:check) check ;;
2:up)
	start "$2"
	trap - EXIT
	;;
2:hold)
	start "$2"
	while read -r _; do :; done
	;;
2:down | 3:boot | 3:cut | 3:heal | 3:init | 3:off | [4-9]:run | ??*:run)
	[ -f "$2/cgroup" ] || fail "$2 is not a directory of hosts"
	dir=$(realpath "$2")
	"$1" "${@:3}"
	;;
*)
	sed -n '2,/^set /s/^# \?//p' "$self" >&2
	exit 2
	;;
esac
