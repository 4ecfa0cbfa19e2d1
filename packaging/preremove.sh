#!/bin/sh
# Stops and disables all instances before the package is removed, which hands their ids over.
# An upgrade leaves them alone.
set -e

# On removal, dpkg passes "remove" and rpm passes 0.
[ "$1" = remove ] || [ "$1" = 0 ] || exit 0

# Disabling a template disables its instances, also while systemd is not running.
if command -v systemctl >/dev/null; then
	systemctl --no-reload disable highlander@.service highlander-cron@.service || true
fi

if [ -d /run/systemd/system ]; then
	systemctl stop 'highlander@*.service' 'highlander-cron@*.service' || true
	systemctl reset-failed 'highlander@*.service' 'highlander-cron@*.service' || true
	systemctl stop system-highlander.slice 'system-highlander\x2dcron.slice' || true
fi
