package fairqueue

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/util/workqueue"
	"sigs.k8s.io/controller-runtime/pkg/controller/priorityqueue"
	"sigs.k8s.io/controller-runtime/pkg/handler"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// request returns the nth request of a namespace for a FelixBroker.
func request(namespace, broker string, n int) reconcile.Request {
	return reconcile.Request{NamespacedName: types.NamespacedName{Namespace: namespace, Name: fmt.Sprint(broker, ".", n)}}
}

func brokerOf(req reconcile.Request) types.NamespacedName {
	broker, _, _ := strings.Cut(req.Name, ".")
	return types.NamespacedName{Name: broker}
}

func newQueue(t *testing.T, workers int) *Queue {
	t.Helper()
	q := New(Config{Workers: workers, RateLimiter: workqueue.DefaultTypedControllerRateLimiter[reconcile.Request](), BrokerOf: brokerOf})
	t.Cleanup(q.ShutDown)
	return q
}

// work starts workers that run until the test ends.
func work(t *testing.T, q *Queue, workers int, handle func(reconcile.Request)) {
	t.Helper()
	var wg sync.WaitGroup
	for range workers {
		wg.Go(func() {
			for req, shutdown := q.Get(); !shutdown; req, shutdown = q.Get() {
				handle(req)
				q.Done(req)
			}
		})
	}
	t.Cleanup(func() {
		q.ShutDown()
		wg.Wait()
	})
}

func TestSlowBacklogDoesNotDelayOthers(t *testing.T) {
	for name, tc := range map[string]struct {
		workers int
		backlog func(n int) reconcile.Request
		other   reconcile.Request
		maxWait time.Duration
	}{
		"another namespace":   {8, func(n int) reconcile.Request { return request("a", "x", n) }, request("b", "x", 0), 0},
		"another FelixBroker": {8, func(n int) reconcile.Request { return request("a", "x", n) }, request("a", "y", 0), 0},
		"another FelixBroker than that of twenty namespaces": {
			8, func(n int) reconcile.Request { return request(fmt.Sprint("a", n%20), "x", n) }, request("b", "y", 0), 0,
		},
		"another namespace than that with many FelixBrokers": {
			8, func(n int) reconcile.Request { return request("a", fmt.Sprint("x", n), n) }, request("b", "y", 0), 10 * time.Second,
		},
		"a single worker": {1, func(n int) reconcile.Request { return request("a", "x", n) }, request("b", "x", 0), 20 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				q, started := newQueue(t, tc.workers), make(chan time.Time, 1)
				for n := range 200 {
					q.Add(tc.backlog(n))
				}
				work(t, q, tc.workers, func(req reconcile.Request) {
					if req == tc.other {
						started <- time.Now()
					}
					time.Sleep(10 * time.Second)
				})
				time.Sleep(time.Second)
				added := time.Now()
				q.Add(tc.other)
				if got := (<-started).Sub(added); got > tc.maxWait {
					t.Errorf("wait behind 200 reconciles of 10s: got %s, want at most %s", got, tc.maxWait)
				}
			})
		})
	}
}

func TestFastRequestsKeepTheirShareOfWorkers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQueue(t, 8)
		var fast sync.WaitGroup
		for n := range 100 {
			fast.Add(1)
			q.Add(request("a", "slow", n))
			q.Add(request("b", "fast", n))
		}
		began := time.Now()
		work(t, q, 8, func(req reconcile.Request) {
			if req.Namespace == "a" {
				time.Sleep(time.Minute)
				return
			}
			time.Sleep(time.Second)
			fast.Done()
		})
		fast.Wait()
		if got, want := time.Since(began), 34*time.Second; got > want {
			t.Errorf("100 reconciles of 1s beside slow ones: got %s, want at most %s, as with three workers", got, want)
		}
	})
}

func TestChangesPrecedePollsWithoutStarvingThem(t *testing.T) {
	q := newQueue(t, 1)
	q.AddWithOpts(priorityqueue.AddOpts{Priority: new(handler.LowPriority)}, request("a", "x", 100), request("a", "x", 101), request("a", "x", 0))
	for n := range changesPerPoll + 1 {
		q.Add(request("a", "x", n))
	}
	var got []string
	for q.Len() > 0 {
		req, _ := q.Get()
		got = append(got, req.Name)
		q.Done(req)
	}
	if want := strings.Fields("x.0 x.1 x.2 x.3 x.4 x.5 x.6 x.7 x.100 x.8 x.101"); !slices.Equal(got, want) {
		t.Errorf("order: got %v, want %v", got, want)
	}
}

// Every request runs after its last Add, never beside itself, and leaves no state behind.
func TestRandomRequestsAllRun(t *testing.T) {
	for seed := range uint64(30) {
		synctest.Test(t, func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 0))
			workers := 1 + random.IntN(10)
			q := newQueue(t, workers)
			var mu sync.Mutex
			pending, running := map[reconcile.Request]bool{}, map[reconcile.Request]bool{}
			work(t, q, workers, func(req reconcile.Request) {
				mu.Lock()
				if running[req] {
					t.Errorf("seed %d: %s runs twice at once", seed, req)
				}
				delete(pending, req)
				running[req] = true
				mu.Unlock()
				time.Sleep(time.Duration(len(req.Name)) * 100 * time.Millisecond)
				mu.Lock()
				delete(running, req)
				mu.Unlock()
			})
			for range 300 {
				req := request(fmt.Sprint(random.IntN(3)), strings.Repeat("x", 1+random.IntN(3)), random.IntN(5))
				mu.Lock()
				pending[req] = true
				mu.Unlock()
				q.AddWithOpts(priorityqueue.AddOpts{After: time.Duration(random.IntN(2)) * time.Second, Priority: new(-random.IntN(2))}, req)
				time.Sleep(time.Duration(random.IntN(3)) * 20 * time.Millisecond)
			}
			time.Sleep(time.Hour)
			synctest.Wait()
			o := q.order
			state := len(o.shares) + len(o.brokers) + len(o.namespaces) + len(o.announced) + len(o.polls) + len(o.running)
			if len(pending) != 0 || state != 0 {
				t.Errorf("seed %d: got the pending requests %v and %d entries of state, want none", seed, pending, state)
			}
		})
	}
}
