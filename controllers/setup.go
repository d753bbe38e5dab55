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

// Config configures the controllers. The zero value is valid.
type Config struct {
	// Clock provides the current time. Defaults to the system clock.
	Clock clock.PassiveClock
	// PollInterval is the interval between status polls of an idle FelixBroker's brokers. Defaults to 5s.
	PollInterval time.Duration
	// StreamPollInterval is the interval between polls of the brokers' streams. Defaults to 30s.
	StreamPollInterval time.Duration
	// RotationHold is the minimum duration of each CA rotation phase. Defaults to pki.DefaultHold.
	RotationHold time.Duration
	// Workers is the number of concurrent reconciles per controller. Defaults to 8.
	Workers int
	// Namespace is the operator's own namespace, from which the brokers' NetworkPolicy admits admin API traffic. Leave
	// it empty if the operator runs outside the Kubernetes cluster; the policy then admits any source.
	Namespace string
	// Namespaces must match the argument of ManagerCache. Empty means all namespaces.
	Namespaces []string
	// Dialer connects to brokers. Defaults to a dialer that uses the pods' DNS names.
	Dialer fleet.Dialer
	// ClusterDomain is the cluster's DNS domain. Certificates cover it in addition to cluster.local.
	ClusterDomain string
	// PodMonitorLabels are added to the brokers' PodMonitors.
	PodMonitorLabels map[string]string
	// Registry registers the controllers' metrics. Defaults to the registry of the manager's metrics server.
	Registry prometheus.Registerer
}

// Validate returns an error that lists every invalid field.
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

// Setup registers the controllers with the manager, which must have been created with Scheme and ManagerCache.
func Setup(mgr ctrl.Manager, cfg Config) error {
	if err := cfg.Validate(); err != nil {
		return fmt.Errorf("set up controllers: %w", err)
	}
	if cfg.Clock == nil {
		cfg.Clock = clock.RealClock{}
	}
	cfg.Workers = cmp.Or(cfg.Workers, 8)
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
	secrets, err := addPostgresSecretCache(mgr, cfg.Namespaces)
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
		Clock: cfg.Clock, PollInterval: cfg.StreamPollInterval, Workers: cfg.Workers, Live: mgr.GetAPIReader(), Namespaces: &cfg.Namespaces,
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

func addPostgresSecretCache(mgr ctrl.Manager, namespaces []string) (cache.Cache, error) {
	options := postgresSecretCacheOptions(namespaces)
	options.Scheme, options.Mapper, options.HTTPClient = mgr.GetScheme(), mgr.GetRESTMapper(), mgr.GetHTTPClient()
	secrets, err := cache.New(mgr.GetConfig(), options)
	if err != nil {
		return nil, fmt.Errorf("controllers: set up Secret cache: %w", err)
	}
	if err := mgr.Add(postgresSecretCache{secrets}); err != nil {
		return nil, fmt.Errorf("controllers: set up Secret cache: %w", err)
	}
	return secrets, nil
}
