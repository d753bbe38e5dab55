//go:build compat

package compat

import (
	"errors"
	"syscall"
	"testing"
	"time"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

// TestConditionsAndCountersAfterAnUpgrade uses commit conditions and counter expiry on data that eedd0898 stored.
func TestConditionsAndCountersAfterAnUpgrade(t *testing.T) {
	t.Parallel()
	released, ctx, s := releases[1], t.Context(), client.Stream{Namespace: "default", Name: "s"}
	d := newCluster(t, released, 1)
	connect := func(d *deployment) (*client.Client, *client.Cache) {
		c, err := client.Dial(ctx, d.client)
		testkit.Must(t, err)
		t.Cleanup(func() { _ = c.Close() })
		return c, c.Cache("default", "c")
	}
	d.startAll(t, released)
	d.felix(t, released, "stream", "create", "s", "--durability", "Quorum")
	d.felix(t, released, "cache", "create", "c", "--durability", "Quorum")
	d.felix(t, released, "cache", "counter", "c", "expiring", "--add", "5")
	d.felix(t, released, "cache", "counter", "c", "deleted", "--add", "6")
	c, cache := connect(d)
	put := []client.StateChange{{Key: "k"}}
	first, err := c.Commit(ctx, s, client.Commit{Changes: put})
	testkit.Must(t, err)
	update := client.Commit{Changes: put, Conditions: []client.StateCondition{{Key: "k", Version: first}}}

	var errs [6]error
	_, errs[0] = c.Commit(ctx, s, update)
	_, errs[1] = c.Commit(ctx, s, client.Commit{Key: []byte("key")})
	_, errs[2] = c.Commit(ctx, s, client.Commit{Headers: []client.Header{{Name: "h"}}})
	_, errs[3] = cache.AddWithTTL(ctx, "expiring", 1, time.Hour)
	_, _, errs[4] = cache.ExpireCounter(ctx, "expiring", time.Hour)
	_, _, errs[5] = cache.DeleteCounter(ctx, "deleted")
	for i, err := range errs {
		if _, ok := errors.AsType[*client.UnsupportedError](err); !ok {
			t.Errorf("request %d to the earlier release: %v", i, err)
		}
	}
	err = c.PublishMessagesIf(ctx, s, 0, first+1, client.Message{Key: []byte("key")})
	if e, ok := errors.AsType[*client.Error](err); !ok || e.Code != wire.CodeInvalidRequest {
		t.Errorf("a conditional publish with a key to the earlier release: %v", err)
	}

	d.roll(t, current)
	c, cache = connect(d)
	_, err = c.Commit(ctx, s, update)
	if e, ok := errors.AsType[*client.Error](err); !ok || e.Code != wire.CodeFeatureNotEnabled {
		t.Errorf("a condition before finalizing: %v", err)
	}
	d.felix(t, current, "cluster", "finalize")
	second, err := c.Commit(ctx, s, update)
	testkit.Must(t, err)
	counter, err := cache.AddWithTTL(ctx, "expiring", 1, time.Hour)
	if removed, _, deleteErr := cache.DeleteCounter(ctx, "deleted"); removed != 6 || counter.Value != 6 || counter.ExpiresAt.IsZero() {
		t.Fatalf("removed %d (%v), and the other counter is %+v (%v)", removed, deleteErr, counter, err)
	}
	verify := func(d *deployment) {
		c, cache := connect(d)
		_, err := c.Commit(ctx, s, update)
		if conflict, ok := errors.AsType[*client.StateConflictError](err); !ok || conflict.Version != second {
			t.Errorf("a repeated commit: %v", err)
		}
		var listed []client.CounterEntry
		testkit.Must(t, cache.ScanCounters(ctx, "", func(e client.CounterEntry) error { listed = append(listed, e); return nil }))
		if len(listed) != 1 || listed[0] != counter {
			t.Errorf("counters %+v, want only %+v", listed, counter)
		}
	}
	stop(t, syscall.SIGKILL, d.brokers...)
	d.startAll(t, current)
	verify(d)

	backup := t.TempDir()
	d.felix(t, current, "backup", "create", backup)
	restored := newCluster(t, released, 1)
	restored.startAll(t, current)
	restored.felix(t, current, "backup", "restore", backup)
	verify(restored)
}
