#!/bin/sh
# Runs a command as root in mount and PID namespaces of its own, with two new users. The first
# may use sudo to act as either of them. The users, the files in /run and all processes disappear
# when the command exits.
set -eu

[ $$ = 1 ] || exec unshare --mount --pid --mount-proc --kill-child "$0" "$@"

mount -t tmpfs -o mode=755 tmpfs /run
mkdir -m 755 /run/sshd /run/sudoers.d
mkdir -m 1777 /run/tmp
export TMPDIR=/run/tmp

{
	grep -Ev '^(plain|other):' /etc/passwd
	echo 'plain:*:61001:65534::/:/bin/sh'
	echo 'other:*:61002:65534::/:/bin/sh'
} >/run/passwd
chmod 644 /run/passwd
mount --bind /run/passwd /etc/passwd

printf '%s\n' 'Defaults !fqdn' 'plain ALL = (plain, other) NOPASSWD: ALL' >/run/sudoers.d/test
chmod 440 /run/sudoers.d/test
mount --bind /run/sudoers.d /etc/sudoers.d

# Not with exec: this shell is process 1, and reaps the orphans.
"$@"
exit
