package storage

import (
	"bytes"
	"slices"
	"strings"
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/internal/lifecycle/datadir"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/internal/testkit"
)

func TestTimeIndexContinuesAfterACorruptRecord(t *testing.T) {
	simulateCleaner(t, "Durable", admin.Compaction{}, func(t *testing.T, f brokertest.CleanerFixture) {
		var times []int64
		for _, letter := range "abcdefgh" {
			time.Sleep(time.Second)
			times = append(times, time.Now().UnixMilli())
			f.Send(strings.Repeat(string(letter), 100<<10), new(stream.Publish))
		}
		n := f.Node("a")
		n.Stop()
		name := slices.Min(brokertest.Glob(n, datadir.StreamsDir, "*/*/s/*/0/*.log"))
		data, err := vfs.ReadFile(n.Disk(), name)
		testkit.Must(t, err)
		data[bytes.Index(data, []byte("bbbbbbbb"))] ^= 1
		data[bytes.Index(data, []byte("cccccccc"))] ^= 1
		testkit.Must(t, vfs.WriteFileAtomic(n.Disk(), name, data, 0o600))
		n.Start()
		for offset, millis := range times {
			got, err := f.Leader().SearchTimestamp(t.Context(), millis)
			if unknown := 1 <= offset && offset <= 3; unknown != (err != nil) || !unknown && (!got.Found || got.Offset != uint64(offset)) {
				t.Errorf("search for the time of offset %d: got %+v and %v, want an error: %t", offset, got, err, unknown)
			}
		}
	})
}
