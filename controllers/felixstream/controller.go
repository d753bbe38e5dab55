package felixstream

import (
	"errors"
	"fmt"
	"time"

	"k8s.io/client-go/tools/events"
	"k8s.io/utils/clock"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"felix.dev/felix/controllers/fleet"
)

// Finalizer is on a FelixStream while its deletion deletes a stream.
const Finalizer = "felix.dev/stream"

// Config is what the controller needs. Client and Dialer are required.
type Config struct {
	// Client reads from the manager's cache and writes to the API server.
	Client client.Client
	// Secrets reads those that people let FelixStreams use: desired.DSN checks that again. Nil: Client.
	Secrets client.Reader
	// Dialer finds brokers.
	Dialer fleet.Dialer
	// Recorder is told what a person wants to know. Nil: nobody is.
	Recorder events.EventRecorder
	// Clock is what the time is read from. Nil: the machine's.
	Clock clock.PassiveClock
	// PollInterval is how often a FelixStream is compared with what its cluster has, when nothing else happens:
	// hand-made changes are seen and corrected within it. 0: 30 s.
	PollInterval time.Duration
	// RetryInterval is how long a FelixStream waits that waits for its cluster, or whose stream is not yet as it is to be. 0: 5 s.
	RetryInterval time.Duration
	// NumbersInterval is how often bytes and sequences in a status are brought up to date. 0: 5 min.
	NumbersInterval time.Duration
	// Workers is how many FelixStreams are looked at at a time. 0: 4.
	Workers int
}

// Validate reports every problem at once.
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
	orDefault(&c.PollInterval, 30*time.Second)
	orDefault(&c.RetryInterval, 5*time.Second)
	orDefault(&c.NumbersInterval, 5*time.Minute)
	if c.Workers == 0 {
		c.Workers = 4
	}
	return c
}

func orDefault(d *time.Duration, value time.Duration) {
	if *d == 0 {
		*d = value
	}
}

// Reconciler manages FelixStreams or, for SetupCaches, FelixCaches.
type Reconciler struct {
	cfg     Config
	kind    resourceKind
	polls   *polls
	numbers *numbers
}

// New makes a Reconciler. SetupWithManager has it work.
func New(cfg Config) (*Reconciler, error) {
	if err := cfg.Validate(); err != nil {
		return nil, fmt.Errorf("felixstream: %w", err)
	}
	cfg = cfg.withDefaults()
	return &Reconciler{cfg: cfg, kind: streamKind{}, polls: newPolls(cfg.Clock), numbers: newNumbers()}, nil
}
