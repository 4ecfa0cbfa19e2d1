#!/bin/sh
# Hands all ids over before the package is removed, but not before it is upgraded.
set -e

# On removal, dpkg passes "remove" and rpm passes 0.
if [ "$1" = remove ] || [ "$1" = 0 ]; then
	if [ -d /run/systemd/system ]; then
		systemctl stop 'highlander@*.service' 'highlander-cron@*.service' || true
	fi
fi
