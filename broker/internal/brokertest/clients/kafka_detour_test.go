package clients

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"felix.dev/felix/internal/testkit"
)

// A consumer that ignores the error still receives every record.
func TestBusyConsumerIsSentToTheLeader(t *testing.T) {
	testkit.Raced(t)
	simulateKafka(t, 3, func(t *testing.T, f *kafkaFixture) {
		f.createStream("orders", 1)
		f.AwaitInSync()
		leader, other := f.leaderOf(0).Name, "n1"
		if leader == other {
			other = "n2"
		}
		consumers := map[string]*rawConn{leader: f.login(leader, f.Token), other: f.login(other, f.Token)}
		redirects, value := map[string]int{}, strings.Repeat("x", 256<<10)
		for range 12 {
			offset := consumers[leader].produce("orders", one(value), nil)
			for node, c := range consumers {
				p := c.fetch("orders", offset)
				if p.ErrorCode == kerr.NotLeaderForPartition.Code {
					redirects[node]++
					p = c.fetch("orders", offset)
				}
				equal(t, "fetched bytes", len(valuesOf(t, p)), len(value))
			}
		}
		equal(t, "redirects by the leader", redirects[leader], 0)
		equal(t, "redirects by another broker", redirects[other], 1)
	})
}
