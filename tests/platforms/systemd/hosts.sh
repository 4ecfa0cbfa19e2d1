#!/usr/bin/env bash
# Runs two Debian hosts, a and b, with systemd as PID 1, and a Redis for them. A third
# host, c, starts when it is first rebooted.
#
#   hosts.sh up                        starts them, and prints their directory
#   hosts.sh run DIR HOST COMMAND...   runs a command on a host
#   hosts.sh reboot DIR HOST           cuts a host's power, and waits until it has booted again
#   hosts.sh redis DIR start|stop      starts or kills Redis
#   hosts.sh down DIR                  removes everything: processes, cgroups and files
#   hosts.sh hold                      is "up", and "down" when standard input ends
#   hosts.sh check                     says what this machine lacks
#
# It needs root and cgroup v2, which may be mounted beside v1. The hosts are h1, h2 and h3 on a
# network of their own, with Redis at db:6379, and see DIR/shared as /shared. Their disks are
# overlays on one installation, which debootstrap puts into ~/.cache/highlander-bookworm once.
set -euo pipefail

self=$(realpath "$0")
image=${XDG_CACHE_HOME:-$HOME/.cache}/highlander-bookworm
PATH=$PATH:/usr/sbin

subnet=10.78.0
declare -A numbers=([a]=1 [b]=2 [c]=3)

# These units would change the kernel that the hosts share with this machine, or only cost time.
masked=(
	systemd-{binfmt,modules-load,pstore,random-seed,remount-fs,sysctl,timesyncd}.service
	{console-getty,e2scrub_reap,getty-static}.service {apt-daily,apt-daily-upgrade,e2scrub_all,fstrim}.timer
	dev-hugepages.mount proc-sys-fs-binfmt_misc.automount
)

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
	[ "$EUID" = 0 ] || fail "needs root"
	for program in ip nsenter pgrep redis-cli redis-server unshare; do
		type -P "$program" >/dev/null || fail "needs $program"
	done
	[ -d "$image" ] || type -P debootstrap >/dev/null || fail "needs debootstrap"
	[ -w "$(own_cgroup)/cgroup.procs" ] || fail "needs cgroup v2"
	unshare --cgroup --mount --net --pid --fork true || fail "needs the right to create namespaces"
}

# spawn NAME COMMAND... starts a command in the background, in a new cgroup of that name.
spawn() {
	local group
	group=$(<"$dir/cgroup")/$1
	mkdir "$group"
	(
		echo "$BASHPID" >"$group/cgroup.procs"
		exec setsid "${@:2}"
	) </dev/null &>"$dir/log/$1" &
	disown
}

# kill_cgroup PATH kills all processes in a cgroup and below it, and removes it.
kill_cgroup() {
	[ -d "$1" ] || return 0
	echo 1 >"$1/cgroup.kill"
	await find "$1" -depth -type d -delete
}

start() {
	check
	if [ ! -d "$image" ]; then
		rm -rf --one-file-system "$image.new"
		debootstrap --variant=minbase --include=dbus,procps,sudo,systemd,systemd-sysv bookworm "$image.new" >&2
		mv "$image.new" "$image"
	fi

	dir=$(mktemp -d --tmpdir highlander-systemd-XXXXXX)
	mkdir "$dir/log"
	mkdir -m 1777 "$dir/shared"
	echo "$(own_cgroup)/${dir##*/}" >"$dir/cgroup"
	trap '[ $? = 0 ] || tail -n 5 "$dir"/log/* >&2 || true; down' EXIT
	trap 'exit 1' HUP INT PIPE TERM
	mkdir "$(<"$dir/cgroup")"

	# This process only keeps the network namespace of the bridge and of Redis.
	spawn network unshare --net sh -c 'ip link set lo up && echo $$ >"$0" && exec sleep infinity' "$dir/network.pid"
	await test -s "$dir/network.pid"
	on_bridge ip link add hosts address 02:00:00:00:00:99 up type bridge
	on_bridge ip address add "$subnet.99/24" dev hosts
	redis start
	reboot a
	reboot b
	echo "$dir"
}

on_bridge() { nsenter --net --target "$(<"$dir/network.pid")" "$@"; }

redis() {
	local network=(nsenter --net --target "$(<"$dir/network.pid")")
	case $1 in
	start)
		spawn redis "${network[@]}" redis-server --dir "$dir" --save '' --appendonly yes --protected-mode no
		await "${network[@]}" redis-cli -e dbsize
		;;
	stop) kill_cgroup "$(<"$dir/cgroup")/redis" ;;
	*) fail "redis $1: start and stop are allowed" ;;
	esac
}

reboot() {
	[[ $1 == [abc] ]] || fail "host $1: a, b and c are allowed"
	on_bridge ip link delete "to-$1" 2>/dev/null || true # first, so that no connection is closed
	kill_cgroup "$(<"$dir/cgroup")/$1"
	spawn "$1" unshare --cgroup --ipc --mount --net --pid --uts --fork "$self" init "$dir" "$1"
	await pgrep --parent $!
	pgrep --parent $! >"$dir/$1.pid"
	await grep -qx systemd "/proc/$(<"$dir/$1.pid")/comm"
	await run "$1" systemctl is-active multi-user.target
}

# init HOST is the first process of a host. It connects the host, mounts its files, and becomes systemd.
init() {
	[ $$ = 1 ] || fail "init is only for a new host"
	local network="/proc/$(<"$dir/network.pid")/ns/net"
	ip link add eth0 address "02:00:00:00:00:0${numbers[$1]}" type veth peer name "to-$1" netns "$network"
	nsenter --net="$network" ip link set "to-$1" master hosts up
	ip address add "$subnet.${numbers[$1]}/24" dev eth0
	ip link set eth0 up

	local disk=$dir/$1
	mkdir -p "$disk"/{changes,root,work}
	mount --types overlay --options "lowerdir=$image,upperdir=$disk/changes,workdir=$disk/work" disk "$disk/root"
	cd "$disk/root"

	if [ ! -d shared ]; then # the first boot
		mkdir shared
		echo "$1" >etc/hostname
		printf '%s\n' "127.0.0.1 localhost" "127.0.1.1 $1" "$subnet".{"1 h1","2 h2","3 h3","99 db"} >etc/hosts
		rm -f var/lib/dbus/machine-id
		tr -d - </proc/sys/kernel/random/uuid >etc/machine-id
		for unit in "${masked[@]}"; do ln -sf /dev/null "etc/systemd/system/$unit"; done
	fi

	mount --bind "$dir/shared" shared
	mount --types proc proc proc
	mount --bind --read-only proc/sys proc/sys
	mount --types sysfs --read-only sysfs sys
	mount --types cgroup2 cgroup2 sys/fs/cgroup
	mount --types tmpfs --options mode=755 dev dev
	for device in dev/{full,null,random,tty,urandom,zero}; do
		: >"$device"
		mount --bind "/$device" "$device"
	done
	mkdir dev/pts # PrivateDevices= needs it and ptmx
	mount --types devpts --options ptmxmode=666 devpts dev/pts
	ln -s pts/ptmx dev/ptmx

	pivot_root . mnt
	cd /
	/usr/bin/umount --lazy /mnt
	exec /usr/bin/env --ignore-environment container=highlander \
		/usr/bin/setpriv --bounding-set -audit_control,-mknod,-sys_module,-sys_rawio,-sys_time,-syslog /lib/systemd/systemd
}

run() {
	nsenter --target "$(<"$dir/$1.pid")" --cgroup --ipc --mount --net --pid --uts --root --wd \
		env --ignore-environment PATH=/usr/sbin:/usr/bin:/sbin:/bin HOME=/root "${@:2}"
}

down() {
	trap '' HUP INT PIPE TERM
	kill_cgroup "$(<"$dir/cgroup")"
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
2:down | 3:init | 3:reboot | 3:redis | [4-9]:run | ??*:run)
	[ -f "$2/cgroup" ] || fail "$2 is not the directory of the hosts"
	dir=$(realpath "$2")
	"$1" "${@:3}"
	;;
*)
	sed -n '2,/^set /s/^# \?//p' "$self" >&2
	exit 2
	;;
esac
