package admin

import (
	"net/http"
	"testing"
	"time"

	"felix.dev/felix/internal/base/audit"
)

func TestCopyOfAStreamHasOneAuditLine(t *testing.T) {
	const shards = "/v1/streams/shop/default/orders/shards/"
	s := newAuditedServer(t)
	read := func(path, token string) []map[string]any {
		return s.send(t, s.api.Handler(), http.MethodGet, shards+path, token, "")
	}
	if lines := read("0/log?incarnation=1", s.token(systemTenant, "stream.read:*")); lines != nil {
		t.Errorf("read without the permission: got lines %v, want none", lines)
	}
	if lines := read("0/log?incarnation=1&from=x", s.administrator()); lines != nil {
		t.Errorf("failed read: got lines %v, want none", lines)
	}
	wantLine(t, read("0/log?incarnation=1", s.administrator()), map[string]any{
		"audit": true, "action": "stream.copy", "object": "shop/default/orders", "subject": "alice", "result": "ok",
	})
	for _, path := range []string{"0/log?incarnation=1&from=9", "1/log?incarnation=1", "0/state?incarnation=1"} {
		if lines := read(path, s.administrator()); lines != nil {
			t.Errorf("read of %s in the same copy: got lines %v, want none", path, lines)
		}
	}
	wantLine(t, read("0/log?incarnation=2", s.administrator()), map[string]any{"action": "stream.copy"})
}

func TestReadsAreGroupedIntoCopies(t *testing.T) {
	first := audit.Entry{Tenant: "shop", Subject: "alice", Remote: "192.0.2.1:1", Object: "shop/default/orders"}
	for _, c := range []struct {
		name   string
		change func(*audit.Entry)
		every  time.Duration
		reads  int
		want   int
	}{
		{"another connection", func(e *audit.Entry) { e.Remote = "192.0.2.1:2" }, time.Second, 3, 0},
		{"another host", func(e *audit.Entry) { e.Remote = "192.0.2.2:1" }, time.Second, 3, 1},
		{"another subject", func(e *audit.Entry) { e.Subject = "bob" }, time.Second, 3, 1},
		{"another tenant", func(e *audit.Entry) { e.Tenant = "bank" }, time.Second, 3, 1},
		{"another stream", func(e *audit.Entry) { e.Object += "2" }, time.Second, 3, 1},
		{"after pauses", func(*audit.Entry) {}, 2 * time.Minute, 3, 3},
		{"a mirror for two hours", func(*audit.Entry) {}, 10 * time.Second, 720, 2},
	} {
		copies, now, next, got := newCopyTracker(), time.Now(), first, 0
		copies.needsLine(&first, "1", now)
		c.change(&next)
		for range c.reads {
			now = now.Add(c.every)
			if copies.needsLine(&next, "1", now) {
				got++
			}
		}
		if got != c.want {
			t.Errorf("%s: got %d more lines, want %d", c.name, got, c.want)
		}
	}
}
