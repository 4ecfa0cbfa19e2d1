#!/bin/sh
# Usage: mail.sh DIRECTORY COMMAND...
#
# Runs a command as root on a private copy of this system, in which the packages of a directory are
# installed. The packages of two mail servers conflict, so none can be installed for good.
set -eu

[ $$ = 1 ] || exec unshare --mount --pid --uts --net --mount-proc --kill-child "$0" "$@"

ip link set lo up
hostname mail.test
mount -t tmpfs -o mode=755 tmpfs /run
for dir in etc usr var; do
	mkdir -p /run/overlay/$dir /run/overlay/$dir-work
	mount -t overlay -o lowerdir=/$dir,upperdir=/run/overlay/$dir,workdir=/run/overlay/$dir-work overlay /$dir
done
echo '127.0.0.1 mail.test mail localhost' >/etc/hosts

# No daemon starts, so no queue runner can deliver what highlander has interrupted.
printf '#!/bin/sh\nexit 101\n' >/usr/sbin/policy-rc.d
chmod +x /usr/sbin/policy-rc.d
echo 'postfix postfix/main_mailer_type select Local only' | debconf-set-selections
DEBIAN_FRONTEND=noninteractive dpkg --install "$1"/*.deb >/run/dpkg.log 2>&1 || {
	cat /run/dpkg.log
	exit 1
}

shift
"$@"
exit
