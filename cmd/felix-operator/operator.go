package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"strings"

	"k8s.io/client-go/rest"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/healthz"
	"sigs.k8s.io/controller-runtime/pkg/metrics/server"

	"felix.dev/felix/controllers"
	"felix.dev/felix/internal/kubewatch"
)

const leaseName = "felix-operator"

// namespaceFile is the file in which the kubelet provides a pod's namespace.
const namespaceFile = "/var/run/secrets/kubernetes.io/serviceaccount/namespace"

// namespaceOfPod reads the pod's namespace from path. It returns "" outside a pod.
func namespaceOfPod(path string) (string, error) {
	text, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", fmt.Errorf("read the operator pod's namespace: %w", err)
	}
	return strings.TrimSpace(string(text)), nil
}

// runManager runs the controllers until ctx is cancelled. It returns an error if they cannot start or the Lease is
// lost. After losing the Lease the process must exit, because another operator replica may be reconciling.
func runManager(ctx context.Context, cluster *rest.Config, o options, log *slog.Logger) error {
	bridge := setLibraryLoggers(log)
	scheme, err := controllers.Scheme()
	if err != nil {
		return fmt.Errorf("build scheme: %w", err)
	}
	cluster = withCheckedResponses(cluster)
	informers := controllers.ManagerCache(o.namespaces)
	if informers.HTTPClient, err = kubewatch.NewClient(cluster, log); err != nil {
		return err
	}
	manager, err := ctrl.NewManager(cluster, ctrl.Options{
		Scheme:                  scheme,
		Cache:                   informers,
		Logger:                  bridge,
		Metrics:                 server.Options{BindAddress: o.metricsAddr},
		HealthProbeBindAddress:  o.healthAddr,
		LeaderElection:          o.leaderElect,
		LeaderElectionID:        leaseName,
		LeaderElectionNamespace: o.leaseNamespace,
		// The Lease is released after the controllers stop, so the next leader need not wait for it to expire.
		LeaderElectionReleaseOnCancel: true,
		GracefulShutdownTimeout:       &o.shutdownTimeout,
	})
	if err != nil {
		return fmt.Errorf("create controller manager: %w", err)
	}
	ready := &readiness{}
	if err := manager.Add(ready); err != nil {
		return fmt.Errorf("register readiness check: %w", err)
	}
	if err := manager.AddHealthzCheck("process", healthz.Ping); err != nil {
		return fmt.Errorf("register liveness check: %w", err)
	}
	if err := manager.AddReadyzCheck("caches", ready.Check); err != nil {
		return fmt.Errorf("register readiness check: %w", err)
	}
	namespace := o.namespace
	if namespace == "" {
		if namespace, err = namespaceOfPod(namespaceFile); err != nil {
			return err
		}
	}
	config := controllers.Config{PollInterval: o.pollInterval, Workers: o.workers, Namespace: namespace, Namespaces: o.namespaces}
	config.PodMonitorLabels, config.ClusterDomain = o.monitorLabels, o.clusterDomain
	if text, err := os.ReadFile("/etc/resolv.conf"); err == nil && config.ClusterDomain == "" {
		config.ClusterDomain = clusterDomain(string(text))
	}
	if err := controllers.Setup(manager, config); err != nil {
		return fmt.Errorf("set up controllers: %w", err)
	}
	return manager.Start(ctx)
}
