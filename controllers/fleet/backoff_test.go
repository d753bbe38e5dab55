package fleet

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"felix.dev/felix/broker/admin"
)

// pipes is an in-memory listener, which lets a test use simulated time.
type pipes struct {
	conns chan net.Conn
	done  chan struct{}
	once  sync.Once
}

func (p *pipes) Accept() (net.Conn, error) {
	select {
	case c := <-p.conns:
		return c, nil
	case <-p.done:
		return nil, net.ErrClosed
	}
}

func (p *pipes) Close() error   { p.once.Do(func() { close(p.done) }); return nil }
func (p *pipes) Addr() net.Addr { return &net.UnixAddr{} }

// unresponsiveEnv simulates single-pod FelixBrokers. Pods named good-N respond, except for good-0-mute-N, which reads
// requests but never responds. good-0-busy-N takes 100 ms, and no pod completes a list of streams. All other pods accept
// connections and send nothing.
type unresponsiveEnv struct {
	t     *testing.T
	ca    *authority
	id    Identity
	good  *pipes
	fleet *Fleet

	mu    sync.Mutex
	held  []net.Conn
	dials map[string]int // by pod
}

func newUnresponsiveEnv(t *testing.T, cfg Config) *unresponsiveEnv {
	t.Helper()
	s := &unresponsiveEnv{t: t, ca: newAuthority(t, "first"), good: &pipes{conns: make(chan net.Conn), done: make(chan struct{})}, dials: map[string]int{}}
	s.id = s.ca.operator()
	server := &http.Server{ReadHeaderTimeout: time.Minute, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasPrefix(r.Host, "good-0-busy") {
			time.Sleep(100 * time.Millisecond)
		}
		if strings.HasPrefix(r.Host, "good-0-mute") || r.URL.Path == "/v1/streams" {
			_, _ = io.Copy(io.Discard, r.Body) // the server detects a disconnect only after reading the body
			<-r.Context().Done()
			panic(http.ErrAbortHandler) // returning would send a response
		}
		_ = json.NewEncoder(w).Encode(admin.ClusterStatus{Cluster: "c"})
	})}
	var serving sync.WaitGroup
	serving.Go(func() {
		_ = server.Serve(tls.NewListener(s.good, s.ca.server("*.good-0-brokers.team.svc", "*.good-1-brokers.team.svc")))
	})
	cfg.DialContext = s.dial
	var err error
	if s.fleet, err = New(cfg); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		// Close the pipes first. If both ends send a TLS close at once, they block each other while one holds a lock.
		s.mu.Lock()
		for _, c := range s.held {
			_ = c.Close()
		}
		s.mu.Unlock()
		synctest.Wait()
		s.fleet.Close()
		_ = server.Close()
		serving.Wait()
	})
	return s
}

func (s *unresponsiveEnv) dial(ctx context.Context, _, address string) (net.Conn, error) {
	here, there := net.Pipe()
	s.mu.Lock()
	s.dials[strings.SplitN(address, ".", 2)[0]]++
	quiet := !strings.HasPrefix(address, "good-")
	s.held = append(s.held, there)
	s.mu.Unlock()
	if quiet {
		return here, nil
	}
	select {
	case s.good.conns <- there:
		return here, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (s *unresponsiveEnv) cluster(name string, pods ...string) Cluster {
	s.t.Helper()
	c, err := s.fleet.Dial(s.t.Context(), Target{Broker: types.NamespacedName{Namespace: "team", Name: name}, Pods: pods, Identity: s.id})
	if err != nil {
		s.t.Fatal(err)
	}
	return c
}

// Unresponsive clusters, including those that never responded, must not occupy all workers. Healthy clusters are polled
// almost as often as without them.
func TestUnresponsiveClustersDoNotStarveOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const workers, silent, poll = 8, 60, 5 * time.Second
		s := newUnresponsiveEnv(t, Config{Slow: SlowOf(workers)})
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
		defer cancel()
		names := []string{"good-0", "good-1"}
		for i := range silent {
			names = append(names, fmt.Sprintf("silent-%d", i))
		}
		// synctest wakes goroutines whose timers expire at the same instant in random order, which would reorder the queue.
		// A distinct offset for each cluster keeps the timers apart.
		rng := rand.New(rand.NewPCG(1, 0))
		queue := make(chan string, len(names))
		clusters, offsets := map[string]Cluster{}, map[string]time.Duration{}
		for i, name := range names {
			clusters[name] = s.cluster(name, name+"-0")
			offsets[name] = time.Duration(i)*10*time.Microsecond + time.Duration(rng.IntN(10_000))
			time.AfterFunc(offsets[name], func() { queue <- name })
		}
		var mu sync.Mutex
		began, last := time.Now(), map[string]time.Time{}
		longest, settled := time.Duration(0), time.Duration(0)
		refused := 0
		var all sync.WaitGroup
		for range workers {
			all.Go(func() { // process the queue as a controller would
				for {
					var name string
					select {
					case name = <-queue:
					case <-ctx.Done():
						return
					}
					_, err := clusters[name].ClusterStatus(ctx)
					mu.Lock()
					if strings.HasPrefix(name, "good-") {
						if err != nil && !errors.Is(err, context.DeadlineExceeded) {
							refused++
						}
						if at, ok := last[name]; ok {
							longest = max(longest, time.Since(at))
						}
						if at := last[name]; at.Sub(began) > 2*time.Minute {
							settled = max(settled, time.Since(at))
						}
						last[name] = time.Now()
					}
					mu.Unlock()
					time.AfterFunc(poll+offsets[name], func() { queue <- name })
				}
			})
		}
		all.Wait()
		// Waiting six seconds for each cluster would take more than a minute.
		if len(last) != 2 || longest > 3*poll || settled > poll+2*time.Second || refused > 0 {
			t.Errorf("%d of 2 were looked at, every %v at the longest and %v later on, %d times in vain", len(last), longest, settled, refused)
		}
		asked := 0
		for pod, n := range s.dials {
			if strings.HasPrefix(pod, "silent-") {
				asked++
				if n > 25 { // the initial attempts, then one per minute
					t.Errorf("%s was connected to %d times in ten minutes", pod, n)
				}
			}
		}
		if asked != silent {
			t.Errorf("%d of %d silent ones were asked", asked, silent)
		}
		time.Sleep(2 * poll) // let the pending requeues fire
	})
}

// Unresponsive brokers are retried immediately when their pods change or one becomes ready. They do not delay
// responsive brokers.
func TestBackoffResetsWhenPodsChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newUnresponsiveEnv(t, Config{Slow: 1})
		tell := func(name string, answered bool, pods ...string) time.Duration {
			began := time.Now()
			if _, err := s.cluster(name, pods...).ClusterStatus(t.Context()); answered != (err == nil) {
				t.Errorf("%s: %v", pods, err)
			}
			return time.Since(began)
		}
		const fastTimeout = time.Second
		if took := tell("good-0", false, "silent-0"); took <= fastTimeout {
			t.Errorf("a first call to a silent pod took %v", took)
		}
		if took := tell("good-0", false, "silent-0"); took != 0 {
			t.Errorf("another one right after it took %v", took)
		}
		tell("good-0", true, "silent-0", "good-0-1")
		if took := tell("good-0", true, "silent-0", "good-0-1"); took != 0 {
			t.Errorf("who has answered is asked first, and it took %v", took)
		}
		// While one worker waits for a slow cluster, the others are not delayed.
		var one sync.WaitGroup
		one.Go(func() { tell("slow", false, "silent-1") })
		time.Sleep(2 * fastTimeout)
		if took := tell("good-0", true, "silent-0", "good-0-1"); took != 0 {
			t.Errorf("a worker waited %v for who is known to be well", took)
		}
		if took := tell("good-0", true, "good-0-2"); took != 0 {
			t.Errorf("a worker waited %v for who has become ready", took)
		}
		if took := tell("good-0", false, "silent-2"); took != fastTimeout {
			t.Errorf("a worker waited %v for who was well", took)
		}
		one.Wait()
	})
}

// A call never exceeds its timeout, however many brokers are unresponsive. The next call tries the skipped brokers
// first.
func TestUnresponsiveBrokersTimeOutAndAreTriedLast(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newUnresponsiveEnv(t, Config{AttemptTimeout: 3 * time.Second, ChangeTimeout: 4 * time.Second})
		c := s.cluster("good-0", "good-0-mute-0", "good-0-mute-1", "silent-0", "good-0-0")
		began := time.Now()
		if err := c.BalanceLeaders(t.Context(), "r"); !IsUnreachable(err) {
			t.Fatalf("got %v", err)
		}
		if took := time.Since(began); took != 7*time.Second {
			t.Errorf("it took %v", took)
		}
		if err := c.BalanceLeaders(t.Context(), "r"); err != nil {
			t.Errorf("those that were not asked were not asked first: %v", err)
		}
	})
}

// Mutations can be slow, so their concurrency is limited even for responsive brokers.
func TestConcurrentMutationsAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newUnresponsiveEnv(t, Config{Slow: 1})
		var one sync.WaitGroup
		one.Go(func() {
			if err := s.cluster("slow", "silent-1").BalanceLeaders(t.Context(), "r"); !IsUnreachable(err) {
				t.Errorf("got %v", err)
			}
		})
		synctest.Wait()
		if err := s.cluster("good-0", "good-0-0").BalanceLeaders(t.Context(), "r"); !errors.Is(err, errNoFreeSlot) {
			t.Errorf("got %v", err)
		}
		if _, err := s.cluster("good-0", "good-0-0").ClusterStatus(t.Context()); err != nil {
			t.Errorf("a question: %v", err)
		}
		one.Wait()
		if err := s.cluster("good-0", "good-0-0").BalanceLeaders(t.Context(), "r"); err != nil {
			t.Errorf("afterwards: %v", err)
		}
	})
}

var orders = admin.Name{Tenant: "team", Namespace: "default", Stream: "orders"}

func TestSlowListDoesNotDelayOtherReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newUnresponsiveEnv(t, Config{}).cluster("good-0", "good-0-0")
		if _, err := c.Streams(t.Context(), "", ""); !IsUnreachable(err) {
			t.Fatalf("list: got %v, want a timeout", err)
		}
		if _, err := c.Stream(t.Context(), orders); err != nil {
			t.Errorf("read after the list timed out: got %v, want no error", err)
		}
	})
}

func TestBulkChangeHoldsNoSlotAndReusesConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const workers = 4
		s := newUnresponsiveEnv(t, Config{Slow: 1})
		var bulk sync.WaitGroup
		for range workers {
			bulk.Go(func() {
				for range 20 {
					if _, err := s.cluster("good-0", "good-0-busy-0").UpdateStream(t.Context(), orders, admin.StreamChange{}); err != nil {
						t.Errorf("one of many changes: %v", err)
					}
					time.Sleep(time.Millisecond)
				}
			})
		}
		time.Sleep(time.Second)
		if err := s.cluster("good-1", "good-1-0").BalanceLeaders(t.Context(), "r"); err != nil {
			t.Errorf("another cluster's change: got %v, want no error", err)
		}
		bulk.Wait()
		if got := s.dials["good-0-busy-0"]; got > workers {
			t.Errorf("connections of %d workers: got %d, want one each", workers, got)
		}
	})
}
