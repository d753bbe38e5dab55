package fleet

import (
	"context"
	"encoding/json"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"felix.dev/felix/broker/admin"
)

var metrics = types.NamespacedName{Namespace: "team", Name: "metrics"}

// testCluster is a set of fake broker pods, keyed by the address that the fleet dials.
type testCluster struct {
	t       *testing.T
	ca      *authority
	mu      sync.Mutex
	pods    map[string]*httptest.Server
	answers map[string]any // by pod: a response or an *admin.Error
	asked   []string
}

func newTestCluster(t *testing.T) *testCluster {
	t.Helper()
	return &testCluster{t: t, ca: newAuthority(t, "first"), pods: map[string]*httptest.Server{}, answers: map[string]any{}}
}

// start starts a pod that returns the given response.
func (w *testCluster) start(pod string, answer any) {
	w.t.Helper()
	w.startWith(pod, answer, w.ca, "*.metrics-brokers.team.svc")
}

func (w *testCluster) startWith(pod string, answer any, ca *authority, names ...string) {
	w.t.Helper()
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(out http.ResponseWriter, _ *http.Request) {
		w.mu.Lock()
		w.asked = append(w.asked, pod)
		answer := w.answers[pod]
		w.mu.Unlock()
		if e, ok := answer.(*admin.Error); ok {
			out.WriteHeader(http.StatusConflict)
			answer = e
		}
		if answer == nil {
			out.WriteHeader(http.StatusNoContent)
			return
		}
		_ = json.NewEncoder(out).Encode(answer)
	}))
	s.TLS = ca.server(names...)
	s.StartTLS()
	w.t.Cleanup(s.Close)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.pods[pod+".metrics-brokers.team.svc:5001"], w.answers[pod] = s, answer
}

func (w *testCluster) answer(pod string, answer any) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.answers[pod] = answer
}

// order returns the pods that received requests since the last call.
func (w *testCluster) order() []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	asked := w.asked
	w.asked = nil
	return asked
}

func (w *testCluster) dial(ctx context.Context, network, address string) (net.Conn, error) {
	w.mu.Lock()
	s := w.pods[address]
	w.mu.Unlock()
	if s == nil {
		return nil, errors.New("no such host " + address)
	}
	return (&net.Dialer{}).DialContext(ctx, network, s.Listener.Addr().String())
}

// fleet returns a Fleet that dials the test cluster, with timeouts long enough for a busy host.
func (w *testCluster) fleet() *Fleet {
	w.t.Helper()
	f, err := New(Config{AttemptTimeout: time.Minute, ChangeTimeout: time.Minute, CallTimeout: 2 * time.Minute, DialContext: w.dial})
	if err != nil {
		w.t.Fatal(err)
	}
	w.t.Cleanup(f.Close)
	return f
}

func (w *testCluster) cluster(f *Fleet, id Identity, pods int32) Cluster {
	w.t.Helper()
	c, err := f.Dial(w.t.Context(), Target{Broker: metrics, Pods: PodNames("metrics", pods), Identity: id})
	if err != nil {
		w.t.Fatal(err)
	}
	return c
}
