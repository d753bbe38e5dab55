//go:build controllers

package revert

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/go-logr/logr"
	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/config"
	"sigs.k8s.io/controller-runtime/pkg/envtest"
	metricsserver "sigs.k8s.io/controller-runtime/pkg/metrics/server"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/controllers"
	"felix.dev/felix/controllers/desired"
	"felix.dev/felix/controllers/felixstream"
	"felix.dev/felix/controllers/fleet"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

// The streams and caches are in one namespace. Every second one uses the FelixBroker of the other.
const namespace, sharedNamespace = simcluster.Tenant, "platform"

// testEnv is an API server, the brokers of the FelixBroker fx, and the controllers for streams and caches.
type testEnv struct {
	client  client.Client
	brokers *admin.Client
}

func (e *testEnv) Dial(context.Context, fleet.Target) (fleet.Cluster, error) { return e.brokers, nil }

func newTestEnv(t *testing.T) *testEnv {
	t.Helper()
	ctrl.SetLogger(logr.Discard())
	server := &envtest.Environment{
		CRDDirectoryPaths: []string{"../../../config/crd/bases"}, CRDInstallOptions: envtest.CRDInstallOptions{MaxTime: testkit.Timeout},
		ControlPlaneStartTimeout: testkit.Timeout, ControlPlaneStopTimeout: testkit.Timeout,
	}
	server.ControlPlane.GetAPIServer().Configure().Append("enable-admission-plugins", "OwnerReferencesPermissionEnforcement") // as OpenShift does
	rest, err := server.Start()
	testkit.Must(t, err)
	t.Cleanup(func() { testkit.Must(t, server.Stop()) })
	scheme, err := controllers.Scheme()
	testkit.Must(t, err)
	e := &testEnv{brokers: simcluster.Start(t, 3).Node("n1").Admin()}
	e.client, err = client.New(rest, client.Options{Scheme: scheme})
	testkit.Must(t, err)
	e.createBroker(t, namespace)
	e.createBroker(t, sharedNamespace)
	grant := metav1.ObjectMeta{Namespace: sharedNamespace, Name: "store"}
	testkit.Must(t, e.client.Create(t.Context(), &rbacv1.Role{
		ObjectMeta: grant, Rules: []rbacv1.PolicyRule{{APIGroups: []string{"felix.dev"}, Resources: []string{"felixbrokers"}, Verbs: []string{"store"}}},
	}))
	testkit.Must(t, e.client.Create(t.Context(), &rbacv1.RoleBinding{
		ObjectMeta: grant, RoleRef: rbacv1.RoleRef{Kind: "Role", Name: grant.Name},
		Subjects: []rbacv1.Subject{{Kind: rbacv1.GroupKind, Name: "system:serviceaccounts:" + namespace}},
	}))

	mgr, err := ctrl.NewManager(rest, ctrl.Options{
		Scheme: scheme, Metrics: metricsserver.Options{BindAddress: "0"}, Controller: config.Controller{SkipNameValidation: new(true)},
	})
	testkit.Must(t, err)
	cfg := felixstream.Config{Client: mgr.GetClient(), Dialer: e, RetryInterval: time.Second}
	streams, err := felixstream.New(cfg)
	testkit.Must(t, err)
	testkit.Must(t, streams.SetupWithManager(mgr, nil))
	testkit.Must(t, felixstream.SetupCaches(mgr, cfg, namespace))
	var running sync.WaitGroup
	running.Go(func() {
		if err := mgr.Start(t.Context()); err != nil {
			t.Errorf("run the controllers: %v", err)
		}
	})
	t.Cleanup(running.Wait)
	return e
}

func (e *testEnv) createBroker(t *testing.T, namespace string) {
	t.Helper()
	broker := &v1alpha1.FelixBroker{
		ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: "fx"},
		Spec:       v1alpha1.FelixBrokerSpec{Image: "felix", Storage: &v1alpha1.Storage{Size: resource.MustParse("1Gi")}},
	}
	secret := &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: desired.OperatorSecretName(broker)}}
	for _, o := range []client.Object{&corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: namespace}}, broker, secret} {
		testkit.Must(t, e.client.Create(t.Context(), o))
	}
}
