package felixstream

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"k8s.io/apimachinery/pkg/util/cache"
	"k8s.io/client-go/tools/events"
	"k8s.io/utils/clock"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"felix.dev/felix/controllers/fleet"
)

// Finalizer is set on a FelixStream with deletionPolicy Delete, so that the operator can delete the stream from the
// brokers first.
const Finalizer = "felix.dev/stream"

// Config configures the controller. Client and Dialer are required.
type Config struct {
	// Client reads from the manager's cache and writes to the API server.
	Client client.Client
	// Secrets reads the Secrets labelled for use by FelixStreams. desired.DSN checks the label again. Defaults to Client.
	Secrets client.Reader
	// Live reads from the API server. Defaults to Client.
	Live client.Reader
	// Namespaces lists the namespaces in Client's cache. Nil or empty means all. It is a pointer, so that Config stays comparable.
	Namespaces *[]string
	// Dialer connects to brokers.
	Dialer fleet.Dialer
	// Recorder, if set, records Kubernetes events.
	Recorder events.EventRecorder
	// Clock provides the current time. Defaults to the system clock.
	Clock clock.PassiveClock
	// PollInterval is the interval at which an idle FelixStream is compared with the stream on the brokers. It limits
	// how long drift goes undetected. Defaults to 30s.
	PollInterval time.Duration
	// RetryInterval is the requeue delay while the brokers are unavailable or the stream has not converged. Defaults to 5s.
	RetryInterval time.Duration
	// NumbersInterval is the interval at which byte counts and offsets in the status are refreshed. Defaults to 5m.
	NumbersInterval time.Duration
	// Workers is the number of concurrent reconciles. Defaults to 4.
	Workers int
}

// Validate returns an error that lists every invalid field.
func (c Config) Validate() error {
	var problems []error
	if c.Client == nil {
		problems = append(problems, errors.New("client is required"))
	}
	if c.Dialer == nil {
		problems = append(problems, errors.New("dialer is required"))
	}
	for name, d := range map[string]time.Duration{
		"poll interval": c.PollInterval, "retry interval": c.RetryInterval, "numbers interval": c.NumbersInterval,
	} {
		if d < 0 {
			problems = append(problems, errors.New(name+": must not be negative"))
		}
	}
	if c.Workers < 0 {
		problems = append(problems, errors.New("workers: must not be negative"))
	}
	return errors.Join(problems...)
}

func (c Config) withDefaults() Config {
	if c.Clock == nil {
		c.Clock = clock.RealClock{}
	}
	if c.Secrets == nil {
		c.Secrets = c.Client
	}
	if c.Live == nil {
		c.Live = c.Client
	}
	c.Namespaces = cmp.Or(c.Namespaces, new([]string))
	c.PollInterval = cmp.Or(c.PollInterval, 30*time.Second)
	c.RetryInterval = cmp.Or(c.RetryInterval, 5*time.Second)
	c.NumbersInterval = cmp.Or(c.NumbersInterval, 5*time.Minute)
	c.Workers = cmp.Or(c.Workers, 4)
	return c
}

// Reconciler reconciles FelixStreams. The Reconciler that SetupCaches creates reconciles FelixCaches instead.
type Reconciler struct {
	cfg      Config
	kind     resourceKind
	lists    *listCache
	throttle *statusThrottle
	grants   *cache.LRUExpireCache // the result of reviewGrant for each grantKey
}

// New returns a Reconciler for FelixStreams. Call SetupWithManager to register it.
func New(cfg Config) (*Reconciler, error) {
	if err := cfg.Validate(); err != nil {
		return nil, fmt.Errorf("felixstream: %w", err)
	}
	cfg = cfg.withDefaults()
	return &Reconciler{
		cfg: cfg, kind: streamKind{}, lists: newListCache(cfg.Clock), throttle: newStatusThrottle(),
		grants: cache.NewLRUExpireCacheWithClock(maxGrants, cfg.Clock),
	}, nil
}
