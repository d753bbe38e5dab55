package fleet

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"k8s.io/apimachinery/pkg/types"
)

// Config configures a Fleet. The zero value is valid.
type Config struct {
	// AttemptTimeout limits the time to connect to one pod, and the time of one read request to a pod. After a timeout,
	// the next pod is tried. Defaults to 3s.
	AttemptTimeout time.Duration
	// ChangeTimeout limits one mutating request to one pod. Brokers respond when the change has taken effect, or after 10s.
	// Defaults to 12s.
	ChangeTimeout time.Duration
	// CallTimeout limits the retry of a slow read across all pods, up to twice AttemptTimeout. Defaults to 6s.
	CallTimeout time.Duration
	// Slow is the number of FelixBrokers that may have slow reads in flight, and also the number that may have changes
	// in flight. Beyond the limit, such calls fail with an *UnreachableError. Slow should be less than half of each
	// controller's worker count; see SlowOf. Defaults to 3.
	Slow int
	// DialContext opens connections. Tests set it to redirect pod names. Defaults to a net.Dialer.
	DialContext func(ctx context.Context, network, address string) (net.Conn, error)
}

// Validate returns an error that lists every invalid field.
func (c Config) Validate() error {
	var problems []error
	if c.Slow < 0 {
		problems = append(problems, errors.New("slow: must not be negative"))
	}
	if c.AttemptTimeout < 0 || c.ChangeTimeout < 0 || c.CallTimeout < 0 {
		problems = append(problems, errors.New("timeouts: must not be negative"))
	}
	return errors.Join(problems...)
}

func (c Config) withDefaults() Config {
	c.AttemptTimeout = cmp.Or(c.AttemptTimeout, 3*time.Second)
	c.ChangeTimeout = cmp.Or(c.ChangeTimeout, 12*time.Second)
	c.CallTimeout = cmp.Or(c.CallTimeout, 6*time.Second)
	c.Slow = cmp.Or(c.Slow, 3)
	if c.DialContext == nil {
		c.DialContext = (&net.Dialer{}).DialContext
	}
	return c
}

// maxIdleConns returns the number of connections to keep for a FelixBroker. It covers one controller's workers, because
// a TLS handshake costs more than the request that it serves.
func (c Config) maxIdleConns() int { return 2*c.Slow + 2 }

// Fleet is the Dialer for real brokers. For each FelixBroker, it pools connections and remembers the pod that responded
// last.
type Fleet struct {
	cfg       Config
	slots     [numCallKinds]chan struct{} // semaphores; a FelixBroker takes one token for its slow reads and one for its changes
	freeBytes atomic.Int64                // unused part of sharedResponseBudget

	mu    sync.Mutex // guards pools; not held during I/O
	pools map[types.NamespacedName]*connPool
}

// connPool is the connections and call state of one FelixBroker. It is replaced when the client identity changes.
type connPool struct {
	identityDigest [sha256.Size]byte
	http           *http.Client

	mu        sync.Mutex // guards the fields below; not held during I/O
	preferred string     // pod to try first; ignored if it is not in the Target
	// slotUsers counts this FelixBroker's calls in flight by kind. Calls of one kind share one token in Fleet.slots.
	slotUsers [numCallKinds]int
	backoffs  map[string]*backoffState
	// promptUntil is the time until which changes need no slot, because the last one ended within fastTimeout.
	promptUntil time.Time
}

// New returns a Fleet. The caller must call Close when it is done.
func New(cfg Config) (*Fleet, error) {
	if err := cfg.Validate(); err != nil {
		return nil, fmt.Errorf("fleet: %w", err)
	}
	f := &Fleet{cfg: cfg.withDefaults(), pools: map[types.NamespacedName]*connPool{}}
	f.freeBytes.Store(sharedResponseBudget)
	for k := range f.slots {
		f.slots[k] = make(chan struct{}, f.cfg.Slow)
	}
	return f, nil
}

// Dial implements Dialer. It validates target and reuses the FelixBroker's connection pool.
func (f *Fleet) Dial(_ context.Context, target Target) (Cluster, error) {
	if err := target.Validate(); err != nil {
		return nil, fmt.Errorf("fleet: brokers of %s: %w", target.Broker, err)
	}
	l, err := f.poolFor(target)
	if err != nil {
		return nil, fmt.Errorf("fleet: brokers of %s: %w", target.Broker, err)
	}
	return &clusterClient{cfg: f.cfg, target: target, pool: l, slots: &f.slots, freeBytes: &f.freeBytes}, nil
}

// poolFor returns the connection pool of a target. It replaces a pool that was created with other client credentials.
func (f *Fleet) poolFor(target Target) (*connPool, error) {
	sum := target.Identity.digest()
	f.mu.Lock()
	defer f.mu.Unlock()
	old := f.pools[target.Broker]
	if old != nil && old.identityDigest == sum {
		return old, nil
	}
	config, err := target.Identity.tlsConfig()
	if err != nil {
		return nil, err
	}
	// The custom dialer deliberately selects HTTP/1.1, where a timed-out request closes its connection. HTTP/2 would keep
	// sending requests on a connection to a deleted pod.
	l := &connPool{identityDigest: sum, backoffs: map[string]*backoffState{}, http: &http.Client{
		Transport: countingTransport{&http.Transport{
			DialContext:         f.dial,
			TLSClientConfig:     config,
			TLSHandshakeTimeout: f.cfg.AttemptTimeout,
			MaxIdleConnsPerHost: f.cfg.maxIdleConns(),
			MaxIdleConns:        f.cfg.maxIdleConns(),
			IdleConnTimeout:     time.Minute,
		}},
		// Brokers never redirect, so a redirect comes from another server and must not be followed.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}}
	f.pools[target.Broker] = l
	if old != nil {
		old.http.CloseIdleConnections()
	}
	return l, nil
}

// dial connects within AttemptTimeout, so that a missing pod fails much sooner than ChangeTimeout.
func (f *Fleet) dial(ctx context.Context, network, address string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, f.cfg.AttemptTimeout)
	defer cancel()
	return f.cfg.DialContext(ctx, network, address)
}

func (l *connPool) setPreferredPod(pod string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.preferred = pod
}

func (l *connPool) preferredPod() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.preferred
}

// Forget closes the idle connections to a deleted FelixBroker and discards its state. A later Dial is allowed.
func (f *Fleet) Forget(broker types.NamespacedName) {
	f.mu.Lock()
	l := f.pools[broker]
	delete(f.pools, broker)
	f.mu.Unlock()
	if l != nil {
		l.http.CloseIdleConnections()
	}
}

// Close closes all idle connections and discards all state.
func (f *Fleet) Close() {
	f.mu.Lock()
	defer f.mu.Unlock()
	for broker, l := range f.pools {
		l.http.CloseIdleConnections()
		delete(f.pools, broker)
	}
}
