// Package docker tests the Dockerfile, deploy/compose and the Docker guide on several hosts with real
// Docker engines. The script hosts.sh provides the hosts, and can be used by hand.
package docker
