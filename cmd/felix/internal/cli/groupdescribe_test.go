package cli

import (
	"strings"
	"testing"

	"felix.dev/felix/client"
)

func TestDescribeFlagsAShardThatMissedAnUpdate(t *testing.T) {
	updated := client.GroupSettings{Policy: client.GroupPolicy{MaxAttempts: 9}, Ordered: true}
	shard := client.GroupInfo{Exists: true, Settings: client.GroupSettings{Policy: client.GroupPolicy{MaxAttempts: 4}}}
	if got := groupShardNote(shard, updated); !strings.Contains(got, "4 attempts") || !strings.Contains(got, "felix group update") {
		t.Errorf("got %q", got)
	}
	if got := groupShardNote(shard, shard.Settings); got != "" {
		t.Errorf("got %q for equal settings", got)
	}
}
