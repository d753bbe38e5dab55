package felix

import (
	"context"
	"path/filepath"
	"strings"
	"testing"

	"felix.dev/felix/broker"
	"felix.dev/felix/internal/testkit"
)

func (c *command) wantStderr(t *testing.T, want string) {
	t.Helper()
	if got := c.err.String(); !strings.Contains(got, want) {
		t.Errorf("standard error lacks %q:\n%s", want, got)
	}
}

func TestSubTimeoutFailsOnlyIfRejected(t *testing.T) {
	h := newTestBroker(t, func(c *broker.Config) { c.TenantLimits.Default.Subscriptions = 2 })
	h.run(t, 0, "", "stream", "create", "wide", "--shards", "3")
	h.run(t, 0, "", "sub", "wide", "--group", "g", "--timeout", "1s")
	h.run(t, 0, "", "sub", "wide", "--group", "g", "--timeout", "1ns").wantStderr(t, "did not open within")
	sub := h.run(t, 1, "", "sub", "wide", "--timeout", "3s")
	sub.wantStderr(t, "did not open within")
	sub.wantStderr(t, "tenant_subscriptions")
}

func TestSubGroupClaimsNoLossInRestoreGap(t *testing.T) {
	h := newTestBroker(t, nil)
	dir := filepath.Join(t.TempDir(), "backup")
	h.run(t, 0, "", "stream", "create", "orders")
	h.run(t, 0, "", "pub", "orders", "a", "b", "c")
	h.run(t, 0, "", "backup", "create", dir)
	h.run(t, 0, "", "backup", "restore", dir, "--stream", "dev/default/orders", "--as", "r")
	h.run(t, 0, "", "sub", "r", "--group", "h", "-n", "3")
	h.run(t, 0, "", "stream", "trim", "r", "--before", "1000")
	h.run(t, 0, "", "pub", "r", "d")
	if got := h.run(t, 0, "", "sub", "r", "--group", "h", "-n", "1").err.String(); strings.Count(got, "\n") != 1 {
		t.Errorf("a group that missed no record got a notice:\n%s", got)
	}
}

func TestSubGroupNamesSkippedOffsetsWhoseLossAnotherConsumerReceived(t *testing.T) {
	h := newTestBroker(t, nil)
	h.run(t, 0, "", "stream", "create", "orders")
	h.run(t, 0, "", "group", "create", "orders", "h")
	h.run(t, 0, "", "pub", "orders", "a", "b", "c")
	h.run(t, 0, "", "stream", "trim", "orders", "--before", "3")
	ctx, cancel := context.WithCancel(t.Context())
	first := h.start(ctx, nil, nil, "sub", "orders", "--group", "h")
	testkit.Eventually(t, "the loss is reported", func() bool { return strings.Contains(first.err.String(), "3 records") })
	cancel()
	<-first.ended
	h.run(t, 0, "", "pub", "orders", "d")
	sub := h.run(t, 0, "", "sub", "orders", "--group", "h", "-n", "1")
	sub.wantStderr(t, "may or may not have contained records")
	sub.wantStderr(t, "a trim, retention or a restore")
}

// The shard count lookup needs no permission, as docs/reference/permissions.md states.
func TestSubDiscoveryNeedsNoPermission(t *testing.T) {
	h := newTestBroker(t, nil)
	mint := h.run(t, 0, "", "token", "mint", "--subject", "worker", "--perm", "stream.subscribe:stream:dev/default/q")
	token := strings.TrimSpace(mint.out.String())
	h.run(t, 1, "", "sub", "nope", "--token", token).wantStderr(t, "not_found")
	h.run(t, 1, "", "sub", "nope", "--token", token, "--shard", "0").wantStderr(t, "forbidden")
	h.run(t, 1, "", "sub", "demo", "--token", token).wantStderr(t, "forbidden")
}

func TestSubByKey(t *testing.T) {
	h := newTestBroker(t, nil)
	h.run(t, 0, "", "stream", "create", "inbox", "--shards", "3")
	for _, key := range []string{"ann", "anna", "bob", "cy", "dan"} {
		h.run(t, 0, "", "pub", "inbox", "--key", key, key+"1", key+"2")
	}
	for want, flags := range map[string]string{
		"ann1 ann2":   "--key ann --from earliest",
		"bob2":        "--key-prefix b --key nobody --last 1",
		"cy1 cy2":     "--key-base64 Y3k= --since 1h",
		"anna1 anna2": "--key-prefix anna --last 20",
		"":            "--key an --from earliest",
	} {
		sub := h.run(t, 0, "", append([]string{"sub", "inbox", "--to-end"}, strings.Fields(flags)...)...)
		if got := strings.Join(strings.Fields(sub.out.String()), " "); got != want {
			t.Errorf("%s: got %q, want %q", flags, got, want)
		}
	}
	h.run(t, 2, "", "sub", "inbox", "--key", "a", "--group", "g").wantStderr(t, "cannot be used with --group")
	h.run(t, 2, "", "sub", "inbox", "--last", "0").wantStderr(t, "must be from 1 to 10000")
	h.run(t, 2, "", "sub", "inbox", "--last", "1", "--from", "earliest").wantStderr(t, "cannot be combined")
}

func TestSubPrintsTheHistoryOfAKeyThatMovedToALowerShardInOrder(t *testing.T) {
	h := newTestBroker(t, nil)
	h.run(t, 0, "", "stream", "create", "inbox", "--shards", "2")
	h.run(t, 0, "", "pub", "inbox", "--key", "k9", "on-shard-1")
	h.run(t, 0, "", "stream", "update", "inbox", "--shards", "3")
	h.run(t, 0, "", "pub", "inbox", "--key", "k9", "on-shard-0")
	sub := h.run(t, 0, "", "sub", "inbox", "--key", "k9", "--from", "earliest", "--to-end")
	if got := sub.out.String(); got != "on-shard-1\non-shard-0\n" {
		t.Errorf("got %q", got)
	}
}

func TestSubSummaryNamesTheFirstOfSeveralShards(t *testing.T) {
	h := newTestBroker(t, nil)
	h.run(t, 0, "", "stream", "create", "orders")
	h.run(t, 0, "", "pub", "orders", "a")
	h.run(t, 0, "", "stream", "update", "orders", "--shards", "2")
	h.run(t, 0, "", "sub", "orders", "--from", "earliest", "-n", "1").wantStderr(t, "next offset 1 of shard 0")
}
