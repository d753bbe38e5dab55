package felix

import (
	"strings"
	"testing"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/testkit"
)

func TestDescribeShowsRoutingAndPendingShards(t *testing.T) {
	for want, s := range map[string]admin.Stream{
		"yes; a subscription by key":   {Routed: true},
		"no, because it was restored;": {UnroutedCause: "it was restored"},
		"from 2 to 4, once every shard accepts writes; to cancel, update with --shards 2\n": {Shards: make([]admin.Shard, 2), PendingShards: 4},
	} {
		var out strings.Builder
		testkit.Must(t, describeStream(&out, s))
		wantContains(t, out.String(), want)
	}
}

func TestPendingChangeNeedsNoRetry(t *testing.T) {
	err := &admin.Error{Code: admin.CodeShardUnavailable, Retry: admin.RetryAfter, Detail: &admin.Detail{Reason: admin.ReasonPending}}
	if got, want := remedy(err), "follow it with 'felix stream describe'"; got != want {
		t.Errorf("remedy for a pending change: got %q, want %q", got, want)
	}
}
