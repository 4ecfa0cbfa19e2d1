package kubernetes

import (
	"cmp"
	"strings"

	"k8s.io/client-go/tools/clientcmd"

	"highlander/internal/smallfile"
)

// checkFiles refuses a kubeconfig, or a file that its context names, that would block client-go
// or exhaust the memory.
func checkFiles(config clientcmd.ClientConfig, kubeconfigs []string, contextName string) error {
	for _, path := range kubeconfigs {
		if strings.HasPrefix(path, "/dev/fd/") { // KUBECONFIG=<(command) is a common idiom
			continue
		}
		if err := smallfile.Check(path, smallfile.MaxKubeconfig); err != nil {
			return err
		}
	}
	raw, err := config.RawConfig()
	if err != nil {
		return err
	}
	context := raw.Contexts[cmp.Or(contextName, raw.CurrentContext)]
	if context == nil {
		return nil
	}

	var paths []string
	if cluster := raw.Clusters[context.Cluster]; cluster != nil {
		paths = append(paths, cluster.CertificateAuthority)
	}
	if user := raw.AuthInfos[context.AuthInfo]; user != nil {
		paths = append(paths, user.ClientCertificate, user.ClientKey, user.TokenFile)
	}
	for _, path := range paths {
		if err := smallfile.Check(path, smallfile.MaxPEM); err != nil {
			return err
		}
	}
	return nil
}
