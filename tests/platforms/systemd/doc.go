// Package systemd tests the Debian package on three hosts with a real systemd. The script hosts.sh
// provides the hosts, and can be used by hand.
package systemd
