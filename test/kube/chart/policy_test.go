//go:build chart

package chart

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/rest"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/controllers/desired"
	"felix.dev/felix/internal/testkit"
)

// The API server limits an operator with watchNamespaces to its own objects, and lets it clean up a terminating namespace.
func TestOperatorCannotChangeOthersObjects(t *testing.T) {
	c, ctx := connect(t), t.Context()
	brokerIn := func(namespace string) *v1alpha1.FelixBroker {
		return &v1alpha1.FelixBroker{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: "felix"}}
	}
	own, other := brokerIn("watched"), brokerIn("unwatched")
	namespace(t, c, own.Namespace)
	namespace(t, c, other.Namespace)
	must(t, "watchNamespaces: [watched]", "install", "limited", chartDir, "--namespace", "watched", "--take-ownership")
	defer removeCRDs(t, c)
	defer must(t, "", "uninstall", "limited", "--no-hooks", "--namespace", "watched")
	for _, b := range []*v1alpha1.FelixBroker{own, other} {
		object := objects(t, `{apiVersion: felix.dev/v1alpha1, kind: FelixBroker, metadata: {name: felix, namespace: `+b.Namespace+`}, spec: {image: a}}`)[0]
		testkit.Retry(t, "a FelixBroker is created", 100*time.Millisecond, func(ctx context.Context) error { return c.Create(ctx, &object) })
	}
	foreign := desired.ClusterRoleBinding(other)
	foreign.Name = "another-owner"
	testkit.Must(t, c.Create(ctx, foreign))
	testkit.Must(t, c.Create(ctx, desired.ClusterRoleBinding(other)))

	config := rest.CopyConfig(testEnv.config)
	config.Impersonate.UserName = "system:serviceaccount:watched:limited-felix-operator"
	operator, err := client.New(config, client.Options{Scheme: scheme(t)})
	testkit.Must(t, err)
	dry := client.NewDryRunClient(operator)
	patch := func(object client.Object, change string) error {
		return dry.Patch(ctx, object, client.RawPatch(types.MergePatchType, []byte(change)))
	}
	const label, image = `{"metadata":{"labels":{"a":"b"}}}`, `{"spec":{"image":"b"}}`
	check := func(want bool, results map[string]error) {
		t.Helper()
		for operation, err := range results {
			if want && err != nil || !want && !denied(err) {
				t.Errorf("%s: got %v, want allowed=%t", operation, err, want)
			}
		}
	}
	testkit.Retry(t, "the policies apply", 100*time.Millisecond, func(ctx context.Context) error {
		if a, b := dry.Delete(ctx, foreign), patch(other, label); !denied(a) || !denied(b) {
			return errors.Join(errors.New("not denied by both"), a, b)
		}
		return nil
	})

	check(true, map[string]error{
		"create its binding":    operator.Create(ctx, desired.ClusterRoleBinding(own)),
		"patch its binding":     patch(desired.ClusterRoleBinding(own), label),
		"patch its FelixBroker": patch(own, label),
	})
	check(false, map[string]error{
		"delete cluster-admin":            dry.Delete(ctx, &rbacv1.ClusterRoleBinding{ObjectMeta: metav1.ObjectMeta{Name: "cluster-admin"}}),
		"patch another owner's binding":   patch(foreign, label),
		"delete an unwatched binding":     dry.Delete(ctx, desired.ClusterRoleBinding(other)),
		"patch an unwatched binding":      patch(desired.ClusterRoleBinding(other), `{"subjects":null}`),
		"create an unwatched binding":     dry.Create(ctx, desired.ClusterRoleBinding(brokerIn("default"))),
		"bind another subject":            patch(desired.ClusterRoleBinding(own), `{"subjects":[{"kind":"Group","name":"a"}]}`),
		"change an unwatched FelixBroker": patch(other, image),
		"remove an unwatched finalizer":   patch(other, `{"metadata":{"finalizers":null}}`),
	})

	// Deleting a namespace removes the operator's RoleBinding. This API server has no controller to do so.
	testkit.Must(t, c.Delete(ctx, &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: own.Namespace}}))
	testkit.Must(t, c.Delete(ctx, &rbacv1.RoleBinding{ObjectMeta: metav1.ObjectMeta{Namespace: own.Namespace, Name: "limited-felix-operator"}}))
	testkit.Retry(t, "only the metadata can be changed", 100*time.Millisecond, func(context.Context) error {
		if err := patch(own, image); !denied(err) {
			return errors.Join(errors.New("a change of the spec is not denied"), err)
		}
		return patch(own, label)
	})
	check(true, map[string]error{"delete its binding in a terminating namespace": operator.Delete(ctx, desired.ClusterRoleBinding(own))})
}

// The policies of config/rbac restrict an operator that an overlay has moved and renamed, and no other account.
func TestPoliciesMatchOnlyOperators(t *testing.T) {
	c, ctx := connect(t), t.Context()
	namespace(t, c, "moved")
	namespace(t, c, "tenant")
	must(t, "{watchNamespaces: [moved], rbac: {admissionPolicy: false}, serviceAccount: {name: a-felix-operator-b}}",
		"install", "moved", chartDir, "--namespace", "moved", "--take-ownership")
	defer removeCRDs(t, c)
	defer must(t, "", "uninstall", "moved", "--no-hooks", "--namespace", "moved")
	const binding = `
---
{apiVersion: rbac.authorization.k8s.io/v1, kind: ClusterRoleBinding, metadata: {name: test-%[1]s},
 roleRef: {kind: ClusterRole, name: %[2]s}, subjects: [{kind: ServiceAccount, namespace: %[1]s, name: felix-operator}]}`
	all := objects(t, read(t, root+"/config/rbac/policy.yaml")+fmt.Sprintf(binding, "tenant", "moved-felix-edit")+fmt.Sprintf(binding, "admin", "cluster-admin")+`
---
{apiVersion: felix.dev/v1alpha1, kind: FelixBroker, metadata: {name: felix, namespace: tenant}, spec: {image: a}}`)
	for i := range all {
		testkit.Retry(t, all[i].GetName()+" is created", 100*time.Millisecond, func(ctx context.Context) error { return c.Create(ctx, &all[i]) })
	}
	defer func() {
		for i := range all {
			testkit.Must(t, c.Delete(ctx, &all[i]))
		}
	}()
	as := func(account string) client.Client {
		config := rest.CopyConfig(testEnv.config)
		config.Impersonate.UserName = "system:serviceaccount:" + account
		impersonating, err := client.New(config, client.Options{Scheme: scheme(t)})
		testkit.Must(t, err)
		return client.NewDryRunClient(impersonating)
	}
	patch := func(c client.Client) error {
		return c.Patch(ctx, all[len(all)-1].DeepCopy(), client.RawPatch(types.MergePatchType, []byte(`{"spec":{"image":"b"}}`)))
	}
	foreign := &rbacv1.ClusterRoleBinding{ObjectMeta: metav1.ObjectMeta{Name: "test-tenant"}}
	operator, admin := as("moved:a-felix-operator-b"), as("admin:felix-operator")
	testkit.Retry(t, "the policies apply to the renamed operator", 100*time.Millisecond, func(ctx context.Context) error {
		if a, b := operator.Delete(ctx, foreign), patch(operator); !denied(a) || !denied(b) {
			return errors.Join(errors.New("not denied by both"), a, b)
		}
		return nil
	})
	if err := patch(as("tenant:felix-operator")); err != nil {
		t.Errorf("patch by a tenant's account named felix-operator: got %v, want it allowed", err)
	}
	if err := admin.Delete(ctx, foreign); err != nil {
		t.Errorf("delete by an administrator's account named felix-operator: got %v, want it allowed", err)
	}
}

// A second tool can apply the same policies without forcing conflicts.
func TestPoliciesCanBeAppliedByTwoManagers(t *testing.T) {
	c := connect(t)
	for _, u := range objects(t, read(t, root+"/config/rbac/policy.yaml")) {
		for _, manager := range []client.FieldOwner{"first", "second"} {
			if err := c.Apply(t.Context(), client.ApplyConfigurationFromUnstructured(u.DeepCopy()), manager); err != nil {
				t.Errorf("apply of %s as %s: got %v, want no error", u.GetName(), manager, err)
			}
		}
		testkit.Must(t, c.Delete(t.Context(), &u))
	}
}

func denied(err error) bool {
	return apierrors.IsForbidden(err) && strings.Contains(err.Error(), "the Felix operator cannot")
}

// The pod of `helm test` can reach a broker that lists its clients.
func TestHelmTestIsAdmitted(t *testing.T) {
	const name = "NetworkPolicy fx/felix-test"
	policy := get[*networkingv1.NetworkPolicy](t, render(t, `{brokers: {main: {spec: {networkPolicy: {from: {client: []}}}}}}`), name)
	want := desired.Selector(&v1alpha1.FelixBroker{ObjectMeta: metav1.ObjectMeta{Name: "main"}})
	if got := policy.Spec.PodSelector.MatchLabels; !maps.Equal(got, want) {
		t.Errorf("the policy selects %v, want %v", got, want)
	}
	if r := render(t, `{brokers: {main: {spec: {networkPolicy: {disabled: true, from: {client: []}}}}}}`); r[name] != nil {
		t.Error("a policy isolates brokers whose own policy is disabled")
	}
}
