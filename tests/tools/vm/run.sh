#!/usr/bin/env bash
# Runs a command as root in a virtual machine that has cgroup v2 alone, as current systems do.
#
#   run.sh COMMAND...   runs it in this directory and environment, and exits with its code
#   run.sh --check      says what this machine lacks
#
# The machine sees all files of this one, and its changes to them are lost. Its only network is
# loopback. It is emulated, so it is slow, and its processes may stall for seconds. The first run
# downloads Debian's kernel into the user's cache directory. To run tests in it:
#
#   go test -tags ci -exec "$PWD/tests/tools/vm/run.sh" ./internal/test/cgroups
set -euo pipefail

kernel=${XDG_CACHE_HOME:-$HOME/.cache}/highlander-vm
# Each module follows those that it needs.
modules=(virtio_ring virtio virtio_pci_{legacy,modern}_dev virtio_pci netfs fscache 9pnet 9pnet_virtio 9p overlay tun)

fail() { echo "run.sh: $*" >&2; exit 1; }

check() {
	[ "$EUID" = 0 ] || fail "needs root"
	[ "$(uname -m)" = x86_64 ] || fail "needs amd64"
	for program in apt-get busybox qemu-system-x86_64; do
		type -P "$program" >/dev/null || fail "needs $program"
	done
	! ldd "$(type -P busybox)" &>/dev/null || fail "needs a static busybox"
}

download_kernel() {
	local package module
	package=$(apt-cache depends linux-image-amd64 | sed -n 's/^ *Depends: //p')
	[ -n "$package" ] || fail "cannot find Debian's kernel; run apt-get update"
	(cd "$dir" && apt-get -qq -o APT::Sandbox::User=root download "$package")
	dpkg --extract "$dir"/*.deb "$dir/package"

	mkdir -p "$kernel"
	for module in "${modules[@]}"; do
		cp "$(find "$dir/package" -name "$module.ko")" "$kernel"
	done
	mv "$dir"/package/boot/vmlinuz-* "$kernel/vmlinuz" # last, as it marks the cache as complete
}

# write_initrd COMMAND...
write_initrd() {
	mkdir -p "$dir"/initrd/{bin,host,result,root,changes}
	cp "$(type -P busybox)" "$dir/initrd/bin"
	cp "$kernel"/*.ko "$dir/initrd"
	{
		export -p
		printf 'cd %q && exec' "$PWD"
		printf ' %q' "$@"
	} >"$dir/command"

	cat >"$dir/initrd/init" <<-END
		#!/bin/busybox sh
		set -e
		/bin/busybox --install /bin
		for module in ${modules[*]}; do insmod /\$module.ko; done
		mount -t 9p -o ro,trans=virtio,cache=loose,msize=512000 host /host
		mount -t 9p -o trans=virtio result /result
		mount -t tmpfs tmpfs /changes
		mkdir /changes/upper /changes/work
		mount -t overlay -o lowerdir=/host,upperdir=/changes/upper,workdir=/changes/work overlay /root

		mount -t proc proc /root/proc
		mount -t sysfs sysfs /root/sys
		mount -t cgroup2 cgroup2 /root/sys/fs/cgroup
		mount -t devtmpfs devtmpfs /root/dev
		mkdir /root/dev/shm /root/dev/pts
		mount -t tmpfs tmpfs /root/dev/shm
		mount -t devpts devpts /root/dev/pts
		ln -s /proc/self/fd /root/dev/fd
		ln -s fd/0 /root/dev/stdin; ln -s fd/1 /root/dev/stdout; ln -s fd/2 /root/dev/stderr
		ip link set lo up
		hostname localhost

		# As under systemd, the top has the controllers, and the command a cgroup below it.
		echo +cpu +memory +pids >/root/sys/fs/cgroup/cgroup.subtree_control
		mkdir /root/sys/fs/cgroup/command
		echo \$\$ >/root/sys/fs/cgroup/command/cgroup.procs

		stty -onlcr
		code=0
		chroot /root /bin/bash $dir/command </root/dev/null || code=\$?
		echo \$code >/result/code
		poweroff -f
	END
	chmod +x "$dir/initrd/init"
	(cd "$dir/initrd" && find . | busybox cpio -o -H newc) >"$dir/initrd.cpio" 2>/dev/null
}

[ $# -gt 0 ] || { sed -n '2,/^set /s/^# \?//p' "$0" >&2; exit 2; }
check
[ "$1" != --check ] || exit 0

dir=$(mktemp -d /tmp/highlander-vm-XXXXXX)
trap 'rm -rf "$dir"' EXIT
[ -e "$kernel/vmlinuz" ] || download_kernel
write_initrd "$@"

# With four processors and 4 GB, a limit of two and 512 MB differs from none.
qemu-system-x86_64 -accel tcg -cpu max -smp 4 -m 4G -display none -nodefaults -serial stdio -nic none -no-reboot \
	-virtfs local,path=/,mount_tag=host,security_model=none,readonly=on,multidevs=remap \
	-virtfs "local,path=$dir,mount_tag=result,security_model=none" \
	-kernel "$kernel/vmlinuz" -initrd "$dir/initrd.cpio" \
	-append 'console=ttyS0 loglevel=0 mitigations=off panic=-1' </dev/null
[ -e "$dir/code" ] || fail "the machine has ended before the command"
exit "$(<"$dir/code")"
