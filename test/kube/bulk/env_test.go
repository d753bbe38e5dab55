//go:build controllers

package bulk

import (
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-logr/logr"
	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/cache"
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
	"felix.dev/felix/internal/kubewatch"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

const (
	// busyTeam is the namespace of the FelixBroker and of the many streams.
	busyTeam = simcluster.Tenant
	// otherTeam is a namespace that uses the same FelixBroker.
	otherTeam  = "other"
	brokerName = "fx"
	// workers is the operator's default.
	workers = 8
)

// testEnv is an API server with the FelixStream controller, which calls the brokers through a fleet as in a pod.
type testEnv struct {
	tb      testing.TB
	client  client.Client // does not use a cache
	cached  client.Reader // the operator's informer cache
	brokers fleet.Cluster
	// traffic counts the bytes to and from the brokers, including TLS.
	traffic atomic.Int64
}

// newTestEnv starts an environment whose FelixBroker's pods serve the given admin API.
func newTestEnv(tb testing.TB, adminAPI http.Handler) *testEnv {
	tb.Helper()
	ctrl.SetLogger(logr.Discard())
	server := &envtest.Environment{
		CRDDirectoryPaths: []string{"../../../config/crd/bases"}, CRDInstallOptions: envtest.CRDInstallOptions{MaxTime: testkit.Timeout},
		ControlPlaneStartTimeout: testkit.Timeout, ControlPlaneStopTimeout: testkit.Timeout,
	}
	rest, err := server.Start()
	testkit.Must(tb, err)
	tb.Cleanup(func() { testkit.Must(tb, server.Stop()) })
	rest.QPS = -1 // as ctrl.GetConfig sets it for the operator
	scheme, err := controllers.Scheme()
	testkit.Must(tb, err)
	e := &testEnv{tb: tb}
	e.client, err = client.New(rest, client.Options{Scheme: scheme})
	testkit.Must(tb, err)
	dialer, identity := e.serve(adminAPI)
	e.createBroker(identity)

	var informers cache.Options
	informers.HTTPClient, err = kubewatch.NewClient(rest, slog.Default())
	testkit.Must(tb, err)
	mgr, err := ctrl.NewManager(rest, ctrl.Options{
		Scheme: scheme, Cache: informers,
		Metrics: metricsserver.Options{BindAddress: "0"}, Controller: config.Controller{SkipNameValidation: new(true)},
	})
	testkit.Must(tb, err)
	e.cached = mgr.GetCache()
	streams, err := felixstream.New(felixstream.Config{
		Client: mgr.GetClient(), Dialer: dialer, Recorder: mgr.GetEventRecorder("felix-operator"), Workers: workers,
	})
	testkit.Must(tb, err)
	testkit.Must(tb, streams.SetupWithManager(mgr, nil))
	var running sync.WaitGroup
	running.Go(func() {
		if err := mgr.Start(tb.Context()); err != nil {
			tb.Errorf("run the controller: %v", err)
		}
	})
	tb.Cleanup(running.Wait)
	mgr.GetCache().WaitForCacheSync(tb.Context())
	return e
}

// serve serves the admin API with mutual TLS. It returns a fleet that reaches it under every pod's name.
func (e *testEnv) serve(adminAPI http.Handler) (*fleet.Fleet, fleet.Identity) {
	e.tb.Helper()
	ca, server := testkit.NewCA(e.tb, brokerName), httptest.NewUnstartedServer(adminAPI)
	server.TLS = &tls.Config{
		Certificates: []tls.Certificate{ca.Server("*." + brokerName + "-brokers." + busyTeam + ".svc")},
		ClientAuth:   tls.RequireAndVerifyClientCert, ClientCAs: ca.Pool(), MinVersion: tls.VersionTLS13,
	}
	server.StartTLS()
	e.tb.Cleanup(server.Close)
	dialer, err := fleet.New(fleet.Config{Slow: fleet.SlowOf(workers), DialContext: func(ctx context.Context, network, _ string) (net.Conn, error) {
		conn, err := (&net.Dialer{}).DialContext(ctx, network, server.Listener.Addr().String())
		if err != nil {
			return nil, err
		}
		return countedConn{conn, &e.traffic}, nil
	}})
	testkit.Must(e.tb, err)
	e.tb.Cleanup(dialer.Close)
	identity := fleet.Identity{CA: ca.PEM()}
	identity.Certificate, identity.Key = testkit.EncodePEM(e.tb, ca.Client())
	e.brokers, err = dialer.Dial(e.tb.Context(), fleet.Target{
		Broker: client.ObjectKey{Namespace: busyTeam, Name: brokerName}, Pods: fleet.PodNames(brokerName, 3), Identity: identity,
	})
	testkit.Must(e.tb, err)
	return dialer, identity
}

type countedConn struct {
	net.Conn

	bytes *atomic.Int64
}

func (c countedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.bytes.Add(int64(n))
	return n, err
}

func (c countedConn) Write(p []byte) (int, error) {
	n, err := c.Conn.Write(p)
	c.bytes.Add(int64(n))
	return n, err
}

// proxyTo returns a handler that forwards requests to a broker's admin API, with the client's token.
func proxyTo(tb testing.TB, broker *admin.Client) http.Handler {
	tb.Helper()
	target, err := url.Parse(broker.BaseURL)
	testkit.Must(tb, err)
	return &httputil.ReverseProxy{Transport: broker.HTTP.Transport, Rewrite: func(r *httputil.ProxyRequest) {
		r.SetURL(target)
		if broker.Token != "" {
			r.Out.Header.Set("Authorization", "Bearer "+broker.Token)
		}
	}}
}

// startCluster starts three brokers in this process, and returns their admin API.
func startCluster(tb testing.TB) http.Handler {
	tb.Helper()
	cluster := simcluster.Start(tb, 3)
	broker := cluster.Node("n1").Admin()
	broker.Token = cluster.Mint("tenant.manage:cluster", "node.view:cluster:*", "stream.manage:*")
	return proxyTo(tb, broker)
}

// createBroker creates both namespaces, the FelixBroker, the operator's certificate, and the grant for otherTeam.
func (e *testEnv) createBroker(identity fleet.Identity) {
	e.tb.Helper()
	name := metav1.ObjectMeta{Namespace: busyTeam, Name: brokerName}
	broker := &v1alpha1.FelixBroker{ObjectMeta: name, Spec: v1alpha1.FelixBrokerSpec{Image: "felix", Storage: &v1alpha1.Storage{Size: resource.MustParse("1Gi")}}}
	for _, o := range []client.Object{
		&corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: busyTeam}},
		&corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: otherTeam}},
		broker,
		&corev1.Secret{
			ObjectMeta: metav1.ObjectMeta{Namespace: busyTeam, Name: desired.OperatorSecretName(broker)},
			Data:       map[string][]byte{"ca.crt": identity.CA, corev1.TLSCertKey: identity.Certificate, corev1.TLSPrivateKeyKey: identity.Key},
		},
		&rbacv1.Role{ObjectMeta: name, Rules: []rbacv1.PolicyRule{
			{APIGroups: []string{v1alpha1.GroupVersion.Group}, Resources: []string{"felixbrokers"}, Verbs: []string{"store"}},
		}},
		&rbacv1.RoleBinding{
			ObjectMeta: name, RoleRef: rbacv1.RoleRef{Kind: "Role", Name: brokerName},
			Subjects: []rbacv1.Subject{{Kind: rbacv1.GroupKind, Name: "system:serviceaccounts:" + otherTeam}},
		},
	} {
		testkit.Must(e.tb, e.client.Create(e.tb.Context(), o))
	}
}

func newStream(namespace string, n int, durability v1alpha1.Durability) *v1alpha1.FelixStream {
	return &v1alpha1.FelixStream{
		ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: fmt.Sprint("stream-", n)},
		Spec: v1alpha1.FelixStreamSpec{
			BrokerRef:  v1alpha1.BrokerReference{Namespace: busyTeam, Name: brokerName},
			Durability: durability, DeletionPolicy: v1alpha1.StreamDelete,
		},
	}
}

// await waits until a FelixStream is ready and has the settings of its generation or, if deleted is set, is gone. It reads
// the informer cache, so that waiting puts no load on the API server.
func (e *testEnv) await(s *v1alpha1.FelixStream, deleted bool) {
	e.tb.Helper()
	testkit.Retry(e.tb, "reconcile "+s.Namespace+"/"+s.Name, 20*time.Millisecond, func(ctx context.Context) error {
		var got v1alpha1.FelixStream
		err := e.cached.Get(ctx, client.ObjectKeyFromObject(s), &got)
		switch {
		case deleted && apierrors.IsNotFound(err):
			return nil
		case err != nil:
			return err
		}
		conditions := got.Status.Conditions
		working := meta.IsStatusConditionTrue(conditions, v1alpha1.ConditionReady) && meta.IsStatusConditionTrue(conditions, v1alpha1.ConditionConfigApplied)
		if deleted || !working || got.Status.ObservedGeneration != s.Generation {
			return fmt.Errorf("got %+v, want the end of generation %d", got.Status, s.Generation)
		}
		return nil
	})
}
