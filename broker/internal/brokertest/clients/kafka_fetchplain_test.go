package clients

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"felix.dev/felix/internal/testkit"
)

func TestPlainFetchStartsAtItsOffsetAndKeepsBatches(t *testing.T) {
	testkit.Raced(t)
	simulateKafka(t, 1, func(t *testing.T, f *kafkaFixture) {
		f.AddRelay("relay", f.Nodes(), withKafka).Start()
		c, relayed := f.login("n1", f.Token), f.login("relay", f.Token)
		for _, topic := range []string{"plain", "mixed"} { // a log with a compressed batch has another read path
			f.createStream(topic, 1)
			total := 0
			for i, n := range []int{1, 2, 1, 40, 100, 3, 150, 20} {
				var change []func(*kmsg.RecordBatch)
				if topic == "mixed" && i == 3 {
					change = append(change, withZstd)
				}
				c.produce(topic, newBatch(orders(total, n), change...), nil)
				total += n
			}
			counts := func(offset, maxBytes int32) (out []int32) {
				req := fetchRequest(topic, int64(offset), 0)
				req.Topics[0].Partitions[0].PartitionMaxBytes = maxBytes
				for _, b := range batchesOf(t, call[*kmsg.FetchResponse](c, req).Topics[0].Partitions[0].RecordBatches) {
					out = append(out, b.NumRecords)
				}
				return out
			}
			equal(t, topic+": batches within 1 byte", counts(0, 1), []int32{4})
			equal(t, topic+": batches", counts(0, 1<<20), []int32{4, 40, 100, 3, 150, 20})
			equal(t, topic+": batches within 20,000 bytes", counts(1, 20_000), []int32{3, 40})
			for _, from := range []int{0, 1, 2, 4, 43, 145, total - 1} {
				want := strings.Join(orders(from, total-from), " ")
				equal(t, fmt.Sprint(topic, ": values from ", from), valuesOf(t, c.fetch(topic, int64(from))), want)
				equal(t, fmt.Sprint(topic, ": relayed values from ", from), valuesOf(t, relayed.fetch(topic, int64(from))), want)
			}
		}
	})
}
