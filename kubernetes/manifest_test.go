package kubernetes_test

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"testing"

	authorization "k8s.io/api/authorization/v1"
	core "k8s.io/api/core/v1"
	rbac "k8s.io/api/rbac/v1"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/yaml"
	clientset "k8s.io/client-go/kubernetes"
	"k8s.io/client-go/kubernetes/scheme"
	"k8s.io/client-go/rest"
)

// rights are what is in deploy/kubernetes/rbac/rbac.yaml, applied in a namespace. All
// nodes of the tests have these rights, and no others.
type rights struct {
	t         testing.TB
	admin     clientset.Interface
	namespace string
	account   string
	binding   *rbac.RoleBinding
}

func grantRights(t testing.TB, admin clientset.Interface, namespace string) *rights {
	t.Helper()
	r := &rights{t: t, admin: admin, namespace: namespace}
	must(t, r.applyFile("rbac/rbac.yaml"))
	r.awaitEffect()
	return r
}

// applyFile creates the objects of a file in deploy/kubernetes.
func (r *rights) applyFile(name string) error {
	manifest, err := os.ReadFile("../deploy/kubernetes/" + name)
	if err != nil {
		return err
	}
	documents := yaml.NewYAMLReader(bufio.NewReader(bytes.NewReader(manifest)))
	for {
		document, err := documents.Read()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err == nil {
			err = r.apply(document)
		}
		if err != nil {
			return err
		}
	}
}

func (r *rights) apply(document []byte) (err error) {
	decoded, _, err := scheme.Codecs.UniversalDeserializer().Decode(document, nil, nil)
	if err != nil {
		return err
	}
	ctx, opts := r.t.Context(), meta.CreateOptions{}
	switch o := decoded.(type) {
	case *core.ServiceAccount:
		r.account = o.Name
		_, err = r.admin.CoreV1().ServiceAccounts(r.namespace).Create(ctx, o, opts)
	case *rbac.Role:
		_, err = r.admin.RbacV1().Roles(r.namespace).Create(ctx, o, opts)
	case *rbac.RoleBinding:
		r.binding = o
		_, err = r.admin.RbacV1().RoleBindings(r.namespace).Create(ctx, o, opts)
	default:
		err = fmt.Errorf("the manifest has a %T in it, which this test does not apply", o)
	}
	return err
}

// awaitEffect waits until the server's authorizer, which reads from a cache, grants the rights.
func (r *rights) awaitEffect() {
	r.t.Helper()
	r.awaitRight(r.user(), authorization.ResourceAttributes{Verb: "list", Group: "coordination.k8s.io", Resource: "leases"})
}

func (r *rights) user() string { return "system:serviceaccount:" + r.namespace + ":" + r.account }

func (r *rights) awaitRight(user string, right authorization.ResourceAttributes) {
	r.t.Helper()
	right.Namespace = r.namespace
	question := &authorization.SubjectAccessReview{Spec: authorization.SubjectAccessReviewSpec{User: user, ResourceAttributes: &right}}
	eventually(r.t, user+" may "+right.Verb+" "+right.Resource, func() bool {
		answer, err := r.admin.AuthorizationV1().SubjectAccessReviews().Create(r.t.Context(), question, meta.CreateOptions{})
		must(r.t, err)
		return answer.Status.Allowed
	})
}

// deny takes the rights away; allow gives them back.
func (r *rights) deny() {
	r.t.Helper()
	must(r.t, r.admin.RbacV1().RoleBindings(r.namespace).Delete(r.t.Context(), r.binding.Name, meta.DeleteOptions{}))
}

func (r *rights) allow() {
	r.t.Helper()
	if _, err := r.admin.RbacV1().RoleBindings(r.namespace).Create(r.t.Context(), r.binding, meta.CreateOptions{}); err != nil {
		r.t.Fatal(err)
	}
}

func TestTheRoleOfAServiceNeedsAClusterAdministrator(t *testing.T) {
	n := newNamespace(t, sharedServer(t))
	for _, part := range []string{"view", "edit", "admin"} { // no controller runs that would combine them into "admin"
		_, err := n.admin.RbacV1().RoleBindings(n.name).Create(t.Context(), &rbac.RoleBinding{
			Name:     part,
			RoleRef:  rbac.RoleRef{Kind: "ClusterRole", Name: "system:aggregate-to-" + part},
			Subjects: []rbac.Subject{{Kind: "User", Name: "owner"}},
		}, meta.CreateOptions{})
		must(t, err)
	}
	n.rights.awaitRight("owner", authorization.ResourceAttributes{Verb: "create", Group: rbac.GroupName, Resource: "roles"})
	access := rest.CopyConfig(n.server)
	access.Impersonate.UserName = "owner"
	owner := &rights{t: t, admin: clientset.NewForConfigOrDie(access), namespace: n.name}

	for file, service := range map[string]string{"service/role.yaml": "api", "elect-service/role.yaml": "gateway"} {
		if err := owner.applyFile(file); !strings.Contains(fmt.Sprint(err), `Resources:["endpointslices"], Verbs:["create"]`) {
			t.Errorf("the namespace's admin applies %s: got %v, want a refusal to grant EndpointSlices", file, err)
		}
		must(t, n.rights.applyFile(file))

		// This is what OpenShift's RestrictedEndpointsAdmission asks, also for an update.
		n.rights.awaitRight(n.rights.user(), authorization.ResourceAttributes{
			Verb: "create", Group: "discovery.k8s.io", Resource: "endpointslices", Subresource: "restricted", Name: service + "-highlander-ipv4",
		})
	}
}
