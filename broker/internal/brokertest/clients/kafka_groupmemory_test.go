package clients

import (
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/testkit"
)

func TestCommitOnBrokerWithFullMemoryLogsItsCause(t *testing.T) {
	testkit.Raced(t)
	testkit.Long(t)
	log, err := os.Create(filepath.Join(t.TempDir(), "log"))
	testkit.Must(t, err)
	defer log.Close()
	simulateKafka(t, 1, func(t *testing.T, f *kafkaFixture) {
		f.createStream("orders", 1)
		m, n := f.groupMember("n1", f.Token), f.Node("n1")
		c := n.Client()
		// One cache cannot use all of the memory.
		for i, stored := 0, true; stored; i++ {
			name := topicName("filler" + strconv.Itoa(i)).CacheName()
			_, _, err := n.Admin().CreateCache(t.Context(), admin.CacheSpec{CacheName: name}, "")
			testkit.Must(t, err)
			stored = false
			for key, size := 0, 64<<10; size > 0; key++ {
				if _, err := c.Cache("default", name.Cache).Put(t.Context(), strconv.Itoa(key), make([]byte, size), 0); err != nil {
					size /= 4
				} else {
					stored = true
				}
			}
		}
		const commits = 50
		for range commits {
			wantCode(t, m.commit("orders", 0, 7, ""), kerr.CoordinatorNotAvailable)
		}
		text, err := os.ReadFile(log.Name())
		if n := strings.Count(string(text), "group=billing"); err != nil || n == 0 || n >= commits || !strings.Contains(string(text), "has no memory") {
			t.Errorf("%d lines for %d commits (%v):\n%s", n, commits, err, text)
		}
		_, _, err = c.Cache("default", "filler0").Delete(t.Context(), "0")
		testkit.Must(t, err)
		wantCode(t, m.commit("orders", 0, 7, ""), nil)
	}, func(cfg *broker.Config) {
		cfg.Log, cfg.Limits.MemoryBytes = slog.New(slog.NewTextHandler(log, nil)), 16<<20
	})
}

func TestRejectedCommitsAreLoggedOnce(t *testing.T) {
	logged, count := captureLog(t)
	simulateKafka(t, 1, func(t *testing.T, f *kafkaFixture) {
		f.createStream("orders", 1, func(s *admin.StreamSpec) { s.Durability = "Memory" })
		m := f.groupMember("n1", f.Token)
		for range 5 {
			wantCode(t, m.commit("orders", 0, 0, ""), kerr.PolicyViolation)
		}
		equal(t, "warnings", count("rejected a Kafka OffsetCommit request"), 1)
	}, logged)
}
