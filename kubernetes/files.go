package kubernetes

import (
	"cmp"
	"slices"
	"strings"

	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"

	"highlander/internal/connect/smallfile"
)

// kubeconfig is the configuration as kubectl finds it, or else that of the pod.
type kubeconfig struct {
	clientcmd.ClientConfig
	rules     *clientcmd.ClientConfigLoadingRules
	overrides clientcmd.ConfigOverrides
}

// loadKubeconfig reads a kubeconfig. The context may be empty, for the current one.
func loadKubeconfig(rules *clientcmd.ClientConfigLoadingRules, context string) (*kubeconfig, error) {
	k := &kubeconfig{rules: rules, overrides: clientcmd.ConfigOverrides{CurrentContext: context}}
	k.ClientConfig = clientcmd.NewNonInteractiveDeferredLoadingClientConfig(rules, &k.overrides)
	return k, checkFiles(k.ClientConfig, rules.GetLoadingPrecedence(), context)
}

func (k *kubeconfig) access() (*rest.Config, error) {
	access, err := k.ClientConfig.ClientConfig()
	if err != nil {
		return nil, err
	}
	access.UserAgent = "highlander"
	if usesOIDC(access) {
		return withOIDC(k, access), nil
	}
	return access, nil
}

// reload returns the present settings of the context that was chosen at the start, whichever is
// the current one now.
func (k *kubeconfig) reload() (*rest.Config, error) {
	now, err := k.reread()
	if err != nil {
		return nil, err
	}
	return now.access()
}

// reread reads the files again, and keeps the context.
func (k *kubeconfig) reread() (*kubeconfig, error) {
	if slices.ContainsFunc(k.rules.GetLoadingPrecedence(), isDescriptor) { // it can be read only once
		return k, nil
	}
	first, err := k.RawConfig()
	if err != nil {
		return nil, err
	}
	rules := *k.rules
	rules.WarnIfAllMissing = false
	return loadKubeconfig(&rules, cmp.Or(k.overrides.CurrentContext, first.CurrentContext))
}

// isDescriptor reports whether a path is such as the shell makes for KUBECONFIG=<(command).
func isDescriptor(path string) bool { return strings.HasPrefix(path, "/dev/fd/") }

// checkFiles refuses a kubeconfig, or a file that its context names, that would block client-go
// or exhaust the memory.
func checkFiles(config clientcmd.ClientConfig, kubeconfigs []string, contextName string) error {
	for _, path := range kubeconfigs {
		if isDescriptor(path) {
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
