package kubectl

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/cli/kubectl/kube/kubetest"
	"felix.dev/felix/internal/testkit"
)

// A stopped operator leaves a stale status.
func TestStoppedOperatorIsReported(t *testing.T) {
	w := newTestEnv(t)
	w.put(pod(broker(), 1, false), pod(broker(), 2, false))
	if out := w.ok("status"); !strings.Contains(out, "3 of 3 brokers ready, version 1.2.0, in 3 zones\nwarning: 1 pod is ready, so the status is stale; the operator is lagging or not running") {
		t.Errorf("status:\n%s", out)
	}
	b := broker()
	b.Generation = 5 // the operator never observes this generation
	w.put(b)
	out := w.ok("status")
	if !strings.Contains(out, "the status does not reflect the latest spec; the operator is lagging or not running") {
		t.Errorf("status:\n%s", out)
	}
	for _, args := range [][]string{{"pause"}, {"resume"}, {"restart"}, {"hibernate"}, {"wake"}} {
		r := w.runWithOperatorTimeout(50*time.Millisecond, args...)
		if r.status != 0 || !strings.Contains(r.stderr, "the operator did not observe the change within 50ms, so it is still pending. Check that the operator is running") {
			t.Errorf("%v: %+v", args, r)
		}
	}
	b.Status.ObservedGeneration = 5
	w.put(b)
	if r := w.runWithOperatorTimeout(time.Minute, "pause"); r.status != 0 || r.stderr != "" {
		t.Errorf("pause: %+v", r)
	}
}

// A brief API server outage does not end a wait, and an unreachable API server is reported once.
func TestAPIServerOutage(t *testing.T) {
	w := newWorkingEnv(t, nil)
	var gets atomic.Int32
	w.Intercept = func(rw http.ResponseWriter, _ *http.Request, permission, _ string) bool {
		if permission != "get felixbrokers" || gets.Add(1) != 3 { // the gets are: selecting the broker, the operator's acknowledgement, the first poll of the restart
			return false
		}
		kubetest.Fail(rw, http.StatusInternalServerError, "InternalError", "etcdserver: leader changed")
		return true
	}
	r := w.run("restart", "felix", "--wait")
	if r.status != 0 || r.stderr != "retrying: get felixbrokers felix: etcdserver: leader changed\n" {
		t.Errorf("restart: %+v", r)
	}
	w.Intercept = func(rw http.ResponseWriter, _ *http.Request, permission, _ string) bool {
		if permission != "get felixbrokers" {
			return false
		}
		kubetest.Fail(rw, http.StatusUnauthorized, "Unauthorized", "Unauthorized")
		return true
	}
	r = w.fails("authentication to the API server failed: Unauthorized", "status", "felix")
	if !strings.Contains(r.stderr, "\n  log in again") {
		t.Errorf("no remedy: %s", r.stderr)
	}
	w.Intercept = func(_ http.ResponseWriter, r *http.Request, _, _ string) bool {
		<-r.Context().Done()
		return true
	}
	w.fails("get felixbrokers felix: the API server did not respond within 200ms (see --request-timeout)", "status", "felix", "--request-timeout", "200ms")
	w.Close()
	w.fails("kubectl felix: get felixbrokers felix: Get ", "status", "felix")
	w.fails("kubectl felix: list felixbrokers: Get ", "status")
}

// An unresponsive broker does not delay the status that the others report.
func TestStatusWithUnresponsiveBroker(t *testing.T) {
	w := newTestEnv(t)
	w.Brokers.Hang("felix-0")
	c := cluster()
	c.Brokers[0].Up, c.Brokers[0].Trouble = false, "no answer"
	w.Brokers.Set(c, nil, nil)
	began := time.Now()
	if out := w.ok("status"); !strings.Contains(out, "metadata leader: felix-1") || !strings.Contains(out, "no answer") || strings.Contains(out, "Not shown") {
		t.Errorf("status:\n%s", out)
	}
	testkit.TimeLimit(t, "status", time.Since(began), adminTimeout)
}

type handlerTransport http.HandlerFunc

func (h handlerTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	h(w, r)
	if err := r.Context().Err(); err != nil {
		return nil, err
	}
	return w.Result(), nil
}

func TestClusterStatusDoesNotWaitForUnresponsiveBroker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		via := func(h handlerTransport) *admin.Client {
			return &admin.Client{BaseURL: "http://127.0.0.1", HTTP: &http.Client{Transport: h}}
		}
		q := &adminClients{pods: []string{"felix-0", "felix-1"}, clients: map[string]*admin.Client{
			"felix-0": via(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }),
			"felix-1": via(func(w http.ResponseWriter, _ *http.Request) {
				if err := json.NewEncoder(w).Encode(cluster()); err != nil {
					t.Error(err)
				}
			}),
		}}
		began := time.Now()
		if _, err := q.queryCluster(t.Context()); err != nil || time.Since(began) >= adminTimeout {
			t.Errorf("after %v: %v", time.Since(began), err)
		}
	})
}

// An unresponsive relay does not hide the others.
func TestUnresponsiveRelayDoesNotHideOthers(t *testing.T) {
	w := newTestEnv(t)
	b := broker()
	relays(b)
	w.put(b)
	p := pod(b, 1, true)
	p.Name = "felix-1"
	w.put(p)
	w.Brokers.Set(&admin.ClusterStatus{Brokers: []admin.ClusterBroker{{Node: "felix-0", Up: true, InSync: true, Facts: &admin.BrokerFacts{Clients: 40}}}}, nil, nil)
	w.Brokers.Refuse("felix-1")
	out := w.ok("status")
	if !strings.Contains(out, "40") || !strings.Contains(out, "relay felix-1: query the broker in pod felix-1") {
		t.Errorf("status:\n%s", out)
	}
}

// A broker whose pod is unscheduled is reported, not omitted.
func TestTopReportsPendingPod(t *testing.T) {
	w := newTestEnv(t)
	w.put(pod(broker(), 2, false))
	out := w.ok("top", "--once", "--interval", "100ms")
	if !strings.Contains(out, "felix-1") || !strings.Contains(out, "felix-2: Pending: no node has its volume") {
		t.Errorf("top:\n%s", out)
	}
	w.put(pod(broker(), 0, false), pod(broker(), 1, false))
	w.fails("no broker pod is running: felix-0: Pending: no node has its volume; felix-1: ", "top", "--once")
}

// The command reports why a client pod is pending, and why it terminated.
func TestClientPodProblemsAreReported(t *testing.T) {
	w := newTestEnv(t)
	var looks atomic.Int32
	w.OnPod = func(p *corev1.Pod) {
		p.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodScheduled, Status: corev1.ConditionFalse, Reason: "Unschedulable", Message: "0/3 nodes are available"}}
	}
	w.Intercept = func(_ http.ResponseWriter, _ *http.Request, permission, name string) bool {
		if permission == "get pods" && looks.Add(1) == 2 {
			p := pod(broker(), 0, true)
			p.Name = name
			p.Status.ContainerStatuses = []corev1.ContainerStatus{{State: corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{ExitCode: 137, Reason: "OOMKilled"}}}}
			w.put(p)
		}
		return false
	}
	r := w.fails("pod felix-sub-1 was terminated: OOMKilled", "sub", "--via=pod", "orders")
	if !strings.Contains(r.stderr, "pod felix-sub-1 cannot be scheduled: Unschedulable: 0/3 nodes are available\n") {
		t.Errorf("while it waits: %s", r.stderr)
	}
	w.deleted("felix-sub-1")
}

func TestCompletion(t *testing.T) {
	w := newTestEnv(t)
	for _, c := range []struct{ args, want string }{
		{"status|", "felix\n:4\n"},
		{"sub|", "images\norders\n:4\n"},
		{"drain|", "felix-0\nfelix-1\nfelix-2\n:4\n"},
		{"transfer-leader|0|--to|", "felix-0\nfelix-1\nfelix-2\n:4\n"},
		{"recover|--give-up|felix-2|x|", ":4\n"},
	} {
		if out := w.ok(append([]string{"__complete"}, strings.Split(c.args, "|")...)...); out != c.want {
			t.Errorf("%q: %q, want %q", c.args, out, c.want)
		}
	}
	if out := w.ok("completion", "kubectl"); !strings.Contains(out, `exec kubectl felix __complete "$@"`) {
		t.Errorf("for kubectl: %s", out)
	}
	w.Deny("list pods") // the status lists the pods
	if out := w.ok("__complete", "logs", "--pod", ""); !strings.Contains(out, "felix-2\n") {
		t.Errorf("pods: %s", out)
	}
	w.Close()
	if out := w.ok("__complete", "status", ""); out != ":1\n" {
		t.Errorf("without an API server: %q", out)
	}
}
