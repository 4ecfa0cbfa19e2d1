#!/bin/sh
# Makes systemd forget the units. Even a purge keeps the user highlander, the files that were added
# to /etc/highlander, and the state directories, which may have a program's own data.
set -e

if [ -d /run/systemd/system ]; then
	systemctl daemon-reload || true
fi
