package brokertest

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"testing"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit/simcluster"
)

// Memory limits for WithMemory.
const (
	TinyMemory = 16 << 20 // admits 3.8 MiB of state, loads 11.5 MiB and unloads above 12.1 MiB
	LowMemory  = 24 << 20 // admits 5.7 MiB of state
	HighMemory = 256 << 20
)

// KeysPerMiB is the number of values from MemoryValue that use 1 MiB.
const KeysPerMiB = 16

// WithMemory returns a change that sets a broker's memory limit.
func WithMemory(bytes int64) func(*broker.Config) {
	return func(c *broker.Config) { c.Limits.MemoryBytes = bytes }
}

// MemoryValue returns a value of about 63 KiB that identifies its key.
func MemoryValue(key int) string { return fmt.Sprintf("%8d", key) + strings.Repeat("v", 63<<10) }

// ExpectReason checks that err is a client error with the reason, whose message contains all texts.
func ExpectReason(t *testing.T, err error, reason string, texts ...string) {
	t.Helper()
	e, ok := errors.AsType[*client.Error](err)
	if !ok || e.Reason != reason {
		t.Fatalf("got %v, want the reason %s", err, reason)
	}
	for _, text := range texts {
		if !strings.Contains(e.Message, text) {
			t.Errorf("the message lacks %q: %s", text, e.Message)
		}
	}
}

// FillCache writes keys until the named broker lacks memory, and returns their number.
func FillCache(t *testing.T, c *client.Cache, node string) int {
	t.Helper()
	for key := range 16 * KeysPerMiB {
		if _, err := c.Put(t.Context(), strconv.Itoa(key), []byte(MemoryValue(key)), 0); err != nil {
			ExpectReason(t, err, stream.ReasonMemoryFull, "broker "+node, "MiB in use", "delete keys")
			return key
		}
	}
	t.Fatal("no write was refused")
	return 0
}

// StartOneGroup starts the members a, b and z with one data group, so that all Quorum shards share a Raft log.
func StartOneGroup(t *testing.T, memoryOfZ int64) (c *simcluster.Cluster, a, b, z *simcluster.Node) {
	t.Helper()
	c = NewCluster(t)
	start := func(name string, bytes int64) *simcluster.Node {
		return AddMember(c, name, WithMemory(bytes), func(cfg *broker.Config) {
			cfg.Cluster.Groups, cfg.Tuning.TrailingBytes = 1, 64<<10
		}).Start()
	}
	a, b, z = start("a", HighMemory), start("b", HighMemory), start("z", memoryOfZ)
	c.AwaitInSync()
	return c, a, b, z
}
