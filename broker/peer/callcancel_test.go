package peer

import (
	"context"
	"encoding/json"
	"errors"
	"testing"
)

func TestCancelledCallKeepsIdleConnections(t *testing.T) {
	d := newTestCluster(t)
	a, b := d.node("a"), d.node("b")
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	b.HandleCall("ok", func(context.Context, string, json.RawMessage) (any, error) { return nil, nil })
	b.HandleCall("wait", func(ctx context.Context, _ string, _ json.RawMessage) (any, error) {
		err := a.Call(t.Context(), "b", "ok", nil, nil) // leaves a second, idle connection
		cancel()
		<-ctx.Done()
		return nil, err
	})
	if err := a.Call(ctx, "b", "wait", nil, nil); !errors.Is(err, context.Canceled) {
		t.Fatalf("Call: got %v, want a cancellation", err)
	}
	a.calls.mu.Lock()
	defer a.calls.mu.Unlock()
	if pool := a.calls.byDest["node b"]; pool == nil || len(pool.idle) != 1 {
		t.Errorf("pool after a cancelled call: got %+v, want one idle connection", pool)
	}
}
