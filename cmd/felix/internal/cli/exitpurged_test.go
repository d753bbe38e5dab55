package cli

import (
	"strings"
	"testing"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
)

func TestExpiredTombstonesRestartEveryShard(t *testing.T) {
	cursor := &client.CursorError{Reason: wire.CursorPurged}
	err := withShardPositions(resumeCursorError{error: cursor, cursor: cursor, shard: 1}, []uint64{7, 8})
	if got := remedy(err); !strings.HasSuffix(got, "--from earliest") || strings.Contains(got, "--shard") {
		t.Errorf("remedy: got %q, want a replay of all shards", got)
	}
}
