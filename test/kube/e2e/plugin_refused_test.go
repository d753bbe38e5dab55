//go:build e2e

package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	authorizationv1 "k8s.io/api/authorization/v1"
	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/yaml"
)

// grantRules grants a user the given RBAC rules.
func (b *broker) grantRules(t *testing.T, user string, rules ...rbacv1.PolicyRule) {
	t.Helper()
	object := metav1.ObjectMeta{Namespace: b.namespace, Name: user}
	for _, o := range []client.Object{
		&rbacv1.Role{ObjectMeta: object, Rules: rules},
		&rbacv1.RoleBinding{
			ObjectMeta: object, RoleRef: rbacv1.RoleRef{APIGroup: "rbac.authorization.k8s.io", Kind: "Role", Name: user},
			Subjects: []rbacv1.Subject{{APIGroup: "rbac.authorization.k8s.io", Kind: "User", Name: user}},
		},
	} {
		if err := kube.apply(suiteCtx, o); err != nil {
			t.Fatal(err)
		}
	}
	b.awaitRule(t, user, rules[0])
}

// awaitRule waits until the API server's authorizer, which watches Roles asynchronously, applies a user's rule.
func (b *broker) awaitRule(t *testing.T, user string, rule rbacv1.PolicyRule) {
	t.Helper()
	asked := &authorizationv1.ResourceAttributes{Namespace: b.namespace, Verb: rule.Verbs[0], Group: rule.APIGroups[0]}
	asked.Resource, asked.Subresource, _ = strings.Cut(rule.Resources[0], "/")
	if len(rule.ResourceNames) > 0 {
		asked.Name = rule.ResourceNames[0]
	}
	review := &authorizationv1.SubjectAccessReview{Spec: authorizationv1.SubjectAccessReviewSpec{User: user, ResourceAttributes: asked}}
	eventually(t, 30*time.Second, "the rights of "+user, func(ctx context.Context) error {
		answer, err := kube.kube.AuthorizationV1().SubjectAccessReviews().Create(ctx, review, metav1.CreateOptions{})
		if err == nil && !answer.Status.Allowed {
			err = fmt.Errorf("it may not %s %s yet", rule.Verbs[0], rule.Resources[0])
		}
		return err
	})
}

// Somebody who may only get the FelixBroker sees its status, and is told what is missing for the rest.
func TestPluginWithOnePermission(t *testing.T) {
	mustHave(t, os.Getenv("E2E_PLUGIN"), "E2E_PLUGIN")
	b := shared(t)
	b.grantRules(t, "looks", rbacv1.PolicyRule{APIGroups: []string{"felix.dev"}, Resources: []string{"felixbrokers"}, Verbs: []string{"get"}})
	as := func(args ...string) []string { return append(args, "--as", "looks") }
	b.felix(t, as("status", b.name), "3 of 3 brokers ready", "missing permission to list pods", "missing permission to list persistentvolumeclaims",
		"missing permission to list felixstreams.felix.dev", "missing permission to get secrets "+b.name+"-operator-tls")
	b.felix(t, as("top", b.name, "--once"), "rates of "+b.name+"-0: missing permission to create pods/portforward "+b.name+"-0")
	pod := b.name + "-2"
	for _, c := range []struct {
		args          []string
		verb, missing string
		rule          string
	}{
		{[]string{"status"}, "list", "felixbrokers.felix.dev", "{apiGroups: [felix.dev], resources: [felixbrokers], verbs: [list]}"},
		{[]string{"streams"}, "list", "felixstreams.felix.dev", "{apiGroups: [felix.dev], resources: [felixstreams], verbs: [list]}"},
		{[]string{"logs", b.name}, "list", "pods", `{apiGroups: [""], resources: [pods], verbs: [list]}`},
		{[]string{"logs", "--pod", pod}, "get", "pods/log " + pod, "resources: [pods/log]"},
		{[]string{"pub", b.stream, "x"}, "get", "felixstreams.felix.dev " + b.stream, "verbs: [get]"},
		{[]string{"sub", b.stream}, "get", "felixstreams.felix.dev " + b.stream, "verbs: [get]"},
		{[]string{"pub", "x", "--broker", b.name, "--wire", "a/b/c"}, "create", "pods", `{apiGroups: [""], resources: [pods], verbs: [create]}`},
		{[]string{"restart", b.name}, "patch", "felixbrokers.felix.dev " + b.name, "verbs: [patch]"},
		{[]string{"pause", b.name}, "patch", "felixbrokers.felix.dev " + b.name, "verbs: [patch]"},
		{[]string{"hibernate", b.name}, "patch", "felixbrokers.felix.dev " + b.name, "verbs: [patch]"},
		{[]string{"drain", pod, "--broker", b.name}, "get", "secrets " + b.name + "-operator-tls", "resources: [secrets]"},
		{[]string{"transfer-leader", "0", "--broker", b.name}, "get", "secrets " + b.name + "-operator-tls", "resources: [secrets]"},
		{[]string{"transfer-leader", "0", "--broker", b.name, "--account", "load"}, "get", "configmaps " + b.name + "-ca", "resources: [configmaps]"},
		{[]string{"recover", b.name}, "list", "pods", "verbs: [list]"},
		{[]string{"recover", b.name, "--give-up", pod}, "list", "pods", "verbs: [list]"},
		{[]string{"recover", b.name, "--recreate"}, "list", "pods", "verbs: [list]"},
	} {
		b.requireFailure(t, as(c.args...), "missing permission to "+c.verb+" "+c.missing+" in namespace "+b.namespace, "\n  to grant it, bind a Role with the rule ", c.rule)
	}
	// The command changes nothing, so it needs no further permission.
	b.felix(t, as("resume", b.name), "is not paused")
	b.felix(t, as("wake", b.name), "is not hibernated")
	_, errs, err := b.plugin("", as("report", b.name, "--to", filepath.Join(t.TempDir(), "report.tar.gz"))...)
	if err != nil {
		t.Errorf("report: %v", err)
	}
	if err := containsAll(errs, "not collected: events: missing permission to list events", "not collected: configuration: missing permission to get configmaps "+b.name+"-config"); err != nil {
		t.Errorf("report %v", err)
	}
}

// The Role of docs/reference/kubectl.md for somebody who looks is enough to see everything, and for nothing else.
func TestPluginAsDocumented(t *testing.T) {
	mustHave(t, os.Getenv("E2E_PLUGIN"), "E2E_PLUGIN")
	b := shared(t)
	text, err := os.ReadFile("../../../docs/reference/kubectl.md")
	if err != nil {
		t.Fatal(err)
	}
	_, example, _ := strings.Cut(string(text), "```yaml\nkind: Role\n")
	example, _, _ = strings.Cut(example, "```")
	var role rbacv1.Role
	if err := yaml.Unmarshal([]byte(strings.ReplaceAll(example, "felix-ca", b.name+"-ca")), &role); err != nil || role.Name != "felix-viewer" {
		t.Fatalf("the Role of docs/reference/kubectl.md: %v, %+v", err, role)
	}
	b.grantRules(t, role.Name, role.Rules...)
	b.viewer(t, role.Name)
	as := func(args ...string) []string { return append(args, "--as", role.Name, "--account", role.Name) }
	for _, args := range [][]string{as("status"), as("top", "--once"), as("streams")} {
		if out := b.felix(t, args, b.stream); strings.Contains(out, "Not shown") {
			t.Errorf("%v as docs/reference/kubectl.md has it:\n%s", args, out)
		}
	}
	b.requireFailure(t, as("pause"), "missing permission to patch felixbrokers.felix.dev "+b.name)
	// The brokers also deny changes by this account.
	b.requireFailure(t, as("transfer-leader", "0", "--to", b.follower(t)), "forbidden", "grant this permission to the --account ServiceAccount in a Role")
}

// viewer creates a ServiceAccount that can get the FelixBroker and view its streams.
func (b *broker) viewer(t *testing.T, account string) {
	t.Helper()
	object := metav1.ObjectMeta{Namespace: b.namespace, Name: account + "-account"}
	rules := []rbacv1.PolicyRule{
		{APIGroups: []string{"felix.dev"}, Resources: []string{"felixbrokers"}, Verbs: []string{"get"}},
		{APIGroups: []string{"felix.dev"}, Resources: []string{"felixstreams"}, Verbs: []string{"subscribe"}},
	}
	for _, o := range []client.Object{
		&corev1.ServiceAccount{ObjectMeta: metav1.ObjectMeta{Namespace: b.namespace, Name: account}},
		&rbacv1.Role{ObjectMeta: object, Rules: rules},
		&rbacv1.RoleBinding{
			ObjectMeta: object, RoleRef: rbacv1.RoleRef{APIGroup: "rbac.authorization.k8s.io", Kind: "Role", Name: object.Name},
			Subjects: []rbacv1.Subject{{Kind: "ServiceAccount", Namespace: b.namespace, Name: account}},
		},
	} {
		if err := kube.apply(suiteCtx, o); err != nil {
			t.Fatal(err)
		}
	}
	b.awaitRule(t, "system:serviceaccount:"+b.namespace+":"+account, rules[0])
}
