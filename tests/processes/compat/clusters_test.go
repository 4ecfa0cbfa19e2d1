//go:build unix

package compat

import (
	"strings"
	"testing"

	"highlander/internal/test/servers"
)

// clusterURLs are the URLs of the three nodes of a cluster.
type clusterURLs [3]string

// startCluster starts an empty cluster. Its kind is "embedded", or one of [servers.Kinds].
func startCluster(t *testing.T, kind string) clusterURLs {
	if kind == "embedded" {
		return startEmbedded(t)
	}
	url := servers.StartKind(t, kind)
	return clusterURLs{url, url, url}
}

func startEmbedded(*testing.T) clusterURLs {
	addrs := []string{servers.FreeAddr(), servers.FreeAddr(), servers.FreeAddr()}
	var urls clusterURLs
	for i, addr := range addrs {
		urls[i] = "gossip://" + addr + "?expect=2&join=" + strings.Join(addrs, ",")
	}
	return urls
}

// withName adds the name of a node to a cluster URL.
func withName(url, name string) string {
	if strings.Contains(url, "?") {
		return url + "&name=" + name
	}
	return url + "?name=" + name
}
