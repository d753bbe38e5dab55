package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/client-go/discovery"
	"k8s.io/client-go/rest"

	"felix.dev/felix/internal/base/sleep"
)

// apiProbeTimeout limits a request of awaitAPIServer, and the pause before the next.
const apiProbeTimeout = 10 * time.Second

// awaitAPIServer returns once the API server responds or ctx ends. Meanwhile the process is live but not ready. The
// manager cannot be created during an outage, and the kubelet would delay each restart by up to five minutes.
func awaitAPIServer(ctx context.Context, cluster *rest.Config, healthAddr string, log *slog.Logger) error {
	api, err := discovery.NewDiscoveryClientForConfig(cluster)
	if err != nil {
		return fmt.Errorf("create API client: %w", err)
	}
	stop, err := serveLiveness(ctx, healthAddr)
	if err != nil {
		return err
	}
	defer stop()
	for delay := sleep.Doubling(50*time.Millisecond, apiProbeTimeout); ctx.Err() == nil; {
		err := api.RESTClient().Get().AbsPath("/api").Timeout(apiProbeTimeout).MaxRetries(0).Do(ctx).Error()
		if !isOutage(err) {
			break // the manager reports any other error
		}
		log.Warn("waiting for the API server", "error", err)
		_ = sleep.For(ctx, delay.NextBackOff())
	}
	return nil
}

// isOutage reports whether err means that the API server is unreachable or overloaded.
func isOutage(err error) bool {
	if status, ok := errors.AsType[*apierrors.StatusError](err); ok {
		return status.ErrStatus.Code >= http.StatusInternalServerError || apierrors.IsTooManyRequests(err)
	}
	if e, ok := errors.AsType[net.Error](err); ok && e.Timeout() {
		return true
	}
	return errors.As(err, new(*net.OpError)) || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
}

// serveLiveness serves only /healthz. The address is free again when stop returns.
func serveLiveness(ctx context.Context, addr string) (stop func(), _ error) {
	if addr == "" || addr == "0" {
		return func() {}, nil
	}
	ln, err := new(net.ListenConfig).Listen(ctx, "tcp", addr)
	if err != nil {
		return nil, fmt.Errorf("serve the liveness check: %w", err)
	}
	server := &http.Server{ReadHeaderTimeout: apiProbeTimeout, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/healthz" {
			http.Error(w, "waiting for the API server", http.StatusServiceUnavailable)
		}
	})}
	var serving sync.WaitGroup
	serving.Go(func() { _ = server.Serve(ln) })
	return func() {
		_ = server.Close()
		serving.Wait()
	}, nil
}
