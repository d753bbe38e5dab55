package controllers

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/clock"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/cache"
	"sigs.k8s.io/controller-runtime/pkg/manager"
	"sigs.k8s.io/controller-runtime/pkg/metrics"

	"felix.dev/felix/controllers/felixbroker"
	"felix.dev/felix/controllers/felixstream"
	"felix.dev/felix/controllers/fleet"
)

// Config is what the controllers need to know. The zero value works.
type Config struct {
	// Clock is what the time is read from. Nil: the machine's.
	Clock clock.PassiveClock
	// PollInterval is how often the brokers of a FelixBroker are asked how they are, when nothing else happens.
	// 0: 5 s.
	PollInterval time.Duration
	// StreamPollInterval is how often they are asked for their streams. 0: 30 s.
	StreamPollInterval time.Duration
	// RotationHold is how long each state of the rotation of a certificate authority lasts at least.
	// 0: pki.DefaultHold.
	RotationHold time.Duration
	// Workers is how many FelixBrokers, and how many FelixStreams, are looked at at a time. 0: 8.
	Workers int
	// Namespace is where the operator itself runs: the brokers' admin lets in who comes from there. Empty: it does not
	// run in the cluster.
	Namespace string
	// Namespaces are those that the manager's cache was made with. None: all.
	Namespaces []string
	// Dialer finds brokers. Nil: real ones, at the names of their pods.
	Dialer fleet.Dialer
	// ClusterDomain is the cluster's DNS domain. Certificates cover it in addition to cluster.local.
	ClusterDomain string
	// PodMonitorLabels are added to the brokers' PodMonitors.
	PodMonitorLabels map[string]string
	// Registry shows the metrics. Nil: that of the manager's metrics server.
	Registry prometheus.Registerer
}

// Validate reports every problem at once.
func (c Config) Validate() error {
	var problems []error
	if c.PollInterval < 0 || c.StreamPollInterval < 0 || c.RotationHold < 0 {
		problems = append(problems, errors.New("poll intervals, rotation hold: must not be negative"))
	}
	if c.Workers < 0 {
		problems = append(problems, errors.New("workers: must not be negative"))
	}
	return errors.Join(problems...)
}

// Setup registers the controllers with the manager, which must have been made with Scheme and ManagerCache.
func Setup(mgr ctrl.Manager, cfg Config) error {
	if err := cfg.Validate(); err != nil {
		return fmt.Errorf("set up controllers: %w", err)
	}
	if cfg.Clock == nil {
		cfg.Clock = clock.RealClock{}
	}
	if cfg.Workers == 0 {
		cfg.Workers = 8
	}
	if cfg.Registry == nil {
		cfg.Registry = metrics.Registry
	}
	var forget func(types.NamespacedName)
	if cfg.Dialer == nil {
		brokers, err := fleet.New(fleet.Config{Slow: fleet.SlowOf(cfg.Workers)})
		if err != nil {
			return err
		}
		if err := mgr.Add(manager.RunnableFunc(func(ctx context.Context) error {
			<-ctx.Done()
			brokers.Close()
			return nil
		})); err != nil {
			return err
		}
		cfg.Dialer, forget = brokers, brokers.Forget
	}
	secrets, err := secretsFor(mgr, cfg.Namespaces)
	if err != nil {
		return err
	}
	broker, err := felixbroker.New(felixbroker.Config{
		Client: mgr.GetClient(), Live: mgr.GetAPIReader(), Secrets: secrets, Dialer: cfg.Dialer, Forget: forget,
		Recorder: mgr.GetEventRecorder("felix-operator"), Clock: cfg.Clock,
		PollInterval: cfg.PollInterval, RotationHold: cfg.RotationHold, Workers: cfg.Workers,
		OperatorNamespace: cfg.Namespace, Registry: cfg.Registry, ClusterDomain: cfg.ClusterDomain, PodMonitorLabels: cfg.PodMonitorLabels,
	})
	if err != nil {
		return err
	}
	if err := broker.SetupWithManager(mgr, secrets); err != nil {
		return fmt.Errorf("controllers: register FelixBroker controller: %w", err)
	}
	streams := felixstream.Config{
		Client: mgr.GetClient(), Secrets: secrets, Dialer: cfg.Dialer, Recorder: mgr.GetEventRecorder("felix-operator"),
		Clock: cfg.Clock, PollInterval: cfg.StreamPollInterval, Workers: cfg.Workers,
	}
	stream, err := felixstream.New(streams)
	if err != nil {
		return err
	}
	if err := stream.SetupWithManager(mgr, secrets); err != nil {
		return fmt.Errorf("controllers: register FelixStream controller: %w", err)
	}
	return felixstream.SetupCaches(mgr, streams, cmp.Or(cfg.Namespaces...))
}

// secretsFor gives the manager a cache of the Secrets that people let FelixStreams use.
func secretsFor(mgr ctrl.Manager, namespaces []string) (cache.Cache, error) {
	options := grantedCache(namespaces)
	options.Scheme, options.Mapper, options.HTTPClient = mgr.GetScheme(), mgr.GetRESTMapper(), mgr.GetHTTPClient()
	secrets, err := cache.New(mgr.GetConfig(), options)
	if err != nil {
		return nil, fmt.Errorf("controllers: set up Secret cache: %w", err)
	}
	if err := mgr.Add(granted{secrets}); err != nil {
		return nil, fmt.Errorf("controllers: set up Secret cache: %w", err)
	}
	return secrets, nil
}
