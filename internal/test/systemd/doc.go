// Package systemd tests the Debian package on two hosts with a real systemd. The script hosts.sh
// provides the hosts, and can be used by hand.
package systemd
