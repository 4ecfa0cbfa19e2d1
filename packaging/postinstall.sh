#!/bin/sh
# Running instances are not restarted: the order of a rolling upgrade is the operator's choice.
set -e

getent passwd highlander >/dev/null ||
	useradd --system --user-group --no-create-home --home-dir /nonexistent --shell /usr/sbin/nologin highlander

if [ -d /run/systemd/system ]; then
	systemctl daemon-reload || true
fi
