package kubectl

import (
	"strings"
	"testing"
	"time"

	tea "charm.land/bubbletea/v2"

	"felix.dev/felix/internal/cli/kubectl/show"
)

func TestTopOnce(t *testing.T) {
	w := newTestEnv(t)
	w.Brokers.SetMetrics("felix_connections 3\nfelix_stream_subscriptions{stream=\"shop/default/orders\"} 5\nfelix_subscriptions{state=\"live\"} 4\nfelix_subscriptions{state=\"behind\"} 1\n")
	golden(t, "top.txt", w.ok("top", "--once", "--interval", "100ms"))
	w.Deny("get secrets")
	out := w.ok("top", "--once", "--interval", "100ms")
	if !strings.Contains(out, "slow subscribers: missing permission to get secrets felix-operator-tls") || !strings.Contains(out, "felix-2") {
		t.Errorf("top without the admin:\n%s", out)
	}
	if out := w.ok("top", "--once", "--interval", "100ms", "-o", "json"); !strings.Contains(out, `"readers": 5`) {
		t.Errorf("top -o json:\n%s", out)
	}
	w.Deny("create pods/portforward")
	if out := w.ok("top", "--once", "--interval", "100ms"); !strings.Contains(out, "rates of felix-0: missing permission to create pods/portforward felix-0") {
		t.Errorf("top without port-forward:\n%s", out)
	}
	w.fails("--interval must be at least 100ms", "top", "--interval", "1ms")
}

func TestLiveTable(t *testing.T) {
	v := &liveModel{interval: time.Second, now: func() time.Time { return now }}
	v.Update(tea.WindowSizeMsg{Width: 12, Height: 6})
	if got := v.render(); !strings.Contains(got, "collecting") {
		t.Errorf("before the first rates: %q", got)
	}
	v.Update(loadMsg{load: show.Load{Brokers: []show.BrokerLoad{{Pod: "felix-0", RecordsIn: 12}}}})
	if got := v.render(); !strings.Contains(got, "felix-0") || strings.Contains(got, "CLIENTS") {
		t.Errorf("cut to twelve columns: %q", got)
	}
	v.Update(loadMsg{err: errNoPods})
	if got := v.render(); !strings.Contains(got, "felix-0") || !strings.Contains(got, errNoPods.Error()[:12]) {
		t.Errorf("after an error the last table stays: %q", got)
	}
}
