package kube

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"sync/atomic"

	corev1 "k8s.io/api/core/v1"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/controllers/desired"
)

// maxTunnelConns limits a Tunnel's concurrent connections. Further clients wait in the listen backlog.
const maxTunnelConns = 64

// Tunnel forwards connections from a loopback port to the client port of a FelixBroker's ready pods, round-robin.
// Unlike `kubectl port-forward`, it outlives any one pod. It adds no credentials.
type Tunnel struct {
	api        *API
	broker     *v1alpha1.FelixBroker
	listener   net.Listener
	stop       context.CancelFunc
	goroutines sync.WaitGroup
	nextPod    atomic.Int64
	lastErr    atomic.Pointer[error]
}

// Tunnel starts a tunnel to b. The tunnel stays open until Close, even if ctx is cancelled, so that an interrupted
// publisher still receives its acknowledgements.
func (a *API) Tunnel(ctx context.Context, b *v1alpha1.FelixBroker) (*Tunnel, error) {
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", "127.0.0.1:0")
	if err != nil {
		return nil, fmt.Errorf("open a local port: %w", err)
	}
	t := &Tunnel{api: a, broker: b, listener: listener}
	ctx, t.stop = context.WithCancel(context.WithoutCancel(ctx))
	t.goroutines.Go(func() { t.acceptLoop(ctx) })
	return t, nil
}

// Addr returns the local address.
func (t *Tunnel) Addr() string { return t.listener.Addr().String() }

// Err returns the last error from a pod or the API server, or nil. Use it to explain a failure, because the tunnel's
// client sees only a closed connection.
func (t *Tunnel) Err() error {
	if err := t.lastErr.Load(); err != nil {
		return *err
	}
	return nil
}

// Close closes the port and all connections.
func (t *Tunnel) Close() {
	t.stop()
	_ = t.listener.Close() // fails only if it is already closed
	t.goroutines.Wait()
}

func (t *Tunnel) acceptLoop(ctx context.Context) {
	slots := make(chan struct{}, maxTunnelConns)
	for {
		slots <- struct{}{}
		local, err := t.listener.Accept()
		if err != nil {
			t.lastErr.Store(&err)
			return
		}
		t.goroutines.Go(func() {
			if err := t.forward(ctx, local); err != nil {
				t.lastErr.Store(&err)
			}
			_ = local.Close() // a close error is irrelevant once forwarding has ended
			<-slots
		})
	}
}

func (t *Tunnel) forward(ctx context.Context, local net.Conn) error {
	remote, err := t.dial(ctx)
	if err != nil {
		return err
	}
	defer context.AfterFunc(ctx, func() { _, _ = local.Close(), remote.Close() })()
	t.goroutines.Go(func() {
		_, _ = io.Copy(remote, local) // errors are reported by the copy in the other direction
		_ = remote.Close()
	})
	_, err = io.Copy(local, remote)
	return err
}

func (t *Tunnel) dial(ctx context.Context) (net.Conn, error) {
	list, err := t.api.Pods(ctx, t.broker.Name)
	if err != nil {
		return nil, err
	}
	list = slices.DeleteFunc(list, func(p corev1.Pod) bool {
		return p.DeletionTimestamp != nil || !slices.ContainsFunc(p.Status.Conditions, func(c corev1.PodCondition) bool {
			return c.Type == corev1.PodReady && c.Status == corev1.ConditionTrue
		})
	})
	if len(list) == 0 {
		return nil, errors.New("no broker pod is ready")
	}
	return t.api.Dial(ctx, list[(t.nextPod.Add(1)-1)%int64(len(list))].Name, desired.QUICPort(t.broker))
}
