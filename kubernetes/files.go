package kubernetes

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"

	"highlander/internal/base/retry"
	"highlander/internal/connect/smallfile"
	"highlander/internal/sys/filelock"
)

const lockRetryInterval = 20 * time.Millisecond

// kubeconfig is the configuration as kubectl finds it, or else that of the pod.
type kubeconfig struct {
	clientcmd.ClientConfig
	rules     *clientcmd.ClientConfigLoadingRules
	overrides clientcmd.ConfigOverrides
	refused   *atomic.Pointer[refusedError] // the last refused OIDC refresh; it outlasts a reload
}

// loadKubeconfig reads a kubeconfig. The context may be empty, for the current one.
func loadKubeconfig(rules *clientcmd.ClientConfigLoadingRules, context string) (*kubeconfig, error) {
	k := &kubeconfig{rules: rules, overrides: clientcmd.ConfigOverrides{CurrentContext: context}, refused: new(atomic.Pointer[refusedError])}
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
	now, err := loadKubeconfig(&rules, cmp.Or(k.overrides.CurrentContext, first.CurrentContext))
	if err != nil {
		return nil, err
	}
	now.refused = k.refused
	return now, nil
}

// lockUser waits for a lock on the file that has the context's user. The lock outlasts a save, because
// client-go rewrites the file in place. The lock file of client-go is no alternative: a crash
// leaves it behind.
func (k *kubeconfig) lockUser(ctx context.Context) (*filelock.Lock, error) {
	raw, err := k.RawConfig()
	if err != nil {
		return nil, err
	}
	chosen := raw.Contexts[cmp.Or(k.overrides.CurrentContext, raw.CurrentContext)]
	if chosen == nil || raw.AuthInfos[chosen.AuthInfo] == nil {
		return nil, errors.New("its context has no user")
	}
	for {
		lock, err := filelock.Try(raw.AuthInfos[chosen.AuthInfo].LocationOfOrigin, 0, math.MaxUint32)
		if !errors.Is(err, filelock.ErrLocked) {
			return lock, err
		}
		if !retry.Sleep(ctx, lockRetryInterval) {
			return nil, context.Cause(ctx)
		}
	}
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
