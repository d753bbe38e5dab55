package fleet

import (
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

// Config configures a Fleet. The zero value works.
type Config struct {
	// AttemptTimeout is how long one pod may take to be connected to, and to answer a question. 0: 3 s.
	AttemptTimeout time.Duration
	// ChangeTimeout is how long one pod may take to change something: brokers answer when a change has come about, or
	// after 10 s at the latest. 0: 12 s.
	ChangeTimeout time.Duration
	// CallTimeout is how long a question may take, however many pods are asked. 0: 6 s.
	CallTimeout time.Duration
	// Slow is how many FelixBrokers may be waited for at a time for longer than a moment, and how many may be changed:
	// two times it is to be less than the workers of each controller (SlowOf). 0: 3.
	Slow int
	// DialContext makes connections. Nil: net.Dialer. Tests have pods elsewhere than at their names.
	DialContext func(ctx context.Context, network, address string) (net.Conn, error)
}

// Validate reports every problem at once.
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
	if c.AttemptTimeout == 0 {
		c.AttemptTimeout = 3 * time.Second
	}
	if c.ChangeTimeout == 0 {
		c.ChangeTimeout = 12 * time.Second
	}
	if c.CallTimeout == 0 {
		c.CallTimeout = 6 * time.Second
	}
	if c.Slow == 0 {
		c.Slow = 3
	}
	if c.DialContext == nil {
		c.DialContext = (&net.Dialer{}).DialContext
	}
	return c
}

// Fleet is the Dialer that speaks to real brokers. It keeps connections for each FelixBroker, and remembers which of its
// pods answered last.
type Fleet struct {
	cfg       Config
	slots     [kinds]chan struct{} // semaphores, with one token per FelixBroker that has slow calls
	freeBytes atomic.Int64         // remaining shared response budget

	mu       sync.Mutex // held for no call
	clusters map[types.NamespacedName]*link
}

// link is what is kept of a FelixBroker's brokers, as long as the identity stays the same.
type link struct {
	identity [sha256.Size]byte
	http     *http.Client

	mu    sync.Mutex // held for no call
	begin string     // pod that is asked first; one that is no more counts as none
	// waiting counts the calls that share this FelixBroker's slot of each kind.
	waiting [kinds]int
	// backoffs is keyed by call kind and pod list.
	backoffs map[string]*backoffState
}

// New makes a Fleet. Whoever is done with it calls Close.
func New(cfg Config) (*Fleet, error) {
	if err := cfg.Validate(); err != nil {
		return nil, fmt.Errorf("fleet: %w", err)
	}
	f := &Fleet{cfg: cfg.withDefaults(), clusters: map[types.NamespacedName]*link{}}
	f.freeBytes.Store(sharedResponseBudget)
	for k := range f.slots {
		f.slots[k] = make(chan struct{}, f.cfg.Slow)
	}
	return f, nil
}

// Dial returns the cluster at target. See Dialer.
func (f *Fleet) Dial(_ context.Context, target Target) (Cluster, error) {
	if err := target.Validate(); err != nil {
		return nil, fmt.Errorf("fleet: brokers of %s: %w", target.Broker, err)
	}
	l, err := f.link(target)
	if err != nil {
		return nil, fmt.Errorf("fleet: brokers of %s: %w", target.Broker, err)
	}
	return &caller{cfg: f.cfg, target: target, link: l, slots: &f.slots, freeBytes: &f.freeBytes}, nil
}

// link returns the connections for a target; those of another identity are let go.
func (f *Fleet) link(target Target) (*link, error) {
	sum := target.Identity.sum()
	f.mu.Lock()
	defer f.mu.Unlock()
	old := f.clusters[target.Broker]
	if old != nil && old.identity == sum {
		return old, nil
	}
	config, err := target.Identity.config()
	if err != nil {
		return nil, err
	}
	// HTTP/1.1 on purpose, which a transport with a dialer of its own speaks: a request that takes too long ends its
	// connection, where with HTTP/2 others would go on being sent to a pod that is no more.
	l := &link{identity: sum, backoffs: map[string]*backoffState{}, http: &http.Client{
		Transport: countingTransport{&http.Transport{
			DialContext:         f.dial,
			TLSClientConfig:     config,
			TLSHandshakeTimeout: f.cfg.AttemptTimeout,
			MaxIdleConnsPerHost: 1,
			MaxIdleConns:        4,
			IdleConnTimeout:     time.Minute,
		}},
		// Brokers do not send anybody elsewhere, and what comes in their stead must not.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}}
	f.clusters[target.Broker] = l
	if old != nil {
		old.http.CloseIdleConnections()
	}
	return l, nil
}

// dial makes a connection, or gives a pod up that is not there much sooner than one that takes its time for a change.
func (f *Fleet) dial(ctx context.Context, network, address string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, f.cfg.AttemptTimeout)
	defer cancel()
	return f.cfg.DialContext(ctx, network, address)
}

// beginWith says which pod is to be asked first from now on.
func (l *link) beginWith(pod string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.begin = pod
}

func (l *link) first() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.begin
}

// Forget lets the connections to a FelixBroker's brokers go. It is for one that is no more; another Dial is allowed.
func (f *Fleet) Forget(broker types.NamespacedName) {
	f.mu.Lock()
	l := f.clusters[broker]
	delete(f.clusters, broker)
	f.mu.Unlock()
	if l != nil {
		l.http.CloseIdleConnections()
	}
}

// Close lets all connections go.
func (f *Fleet) Close() {
	f.mu.Lock()
	defer f.mu.Unlock()
	for broker, l := range f.clusters {
		l.http.CloseIdleConnections()
		delete(f.clusters, broker)
	}
}
