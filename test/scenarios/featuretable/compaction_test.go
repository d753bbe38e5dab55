package featuretable

import (
	"context"
	"fmt"
	"strings"
	"time"

	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

// compressiblePadding makes a batch large enough for storage compression.
const compressiblePadding = 1000

// publishDeletedKeys appends to each shard a batch with two values of a key and its tombstone. They are not part of the
// model, so every row fails if one of them is read after compaction.
func (w *world) publishDeletedKeys(s *dataSet) {
	p, err := w.entries[0].client.NewPublisher(s.stream, client.PublisherConfig{Idempotent: true, Linger: time.Millisecond})
	testkit.Must(w.t, err)
	for shard := range uint32(initialShards) {
		key := []byte("deleted")
		for i := 0; shardOf(string(key), initialShards) != shard; i++ {
			key = fmt.Append(nil, "deleted", i)
		}
		value := client.Message{Key: key, Payload: []byte("deleted" + strings.Repeat(".", compressiblePadding))}
		for _, m := range []client.Message{value, value, {Key: key, Tombstone: true}} {
			_, err = p.Publish(w.ctx(), m)
			testkit.Must(w.t, err)
		}
	}
	testkit.Must(w.t, p.Close(w.ctx()))
}

// compact removes a deleted key from each shard, between two compressed batches. A long minimum lag then protects the
// records that the model expects.
func (w *world) compact() {
	for _, s := range w.sets {
		w.publishDeletedKeys(s)
		w.publishBatches(s, compressiblePadding)
		w.administer("stream", "update", s.stream.Name, "--compaction", "--compaction-max-lag", "1ms", "--tombstone-lifetime", "1ms")
	}
	for _, s := range w.sets {
		for shard, want := range s.shards {
			testkit.Retry(w.t, "the deleted key is removed", compactionInterval, func(context.Context) error {
				out := w.felix(w.t, w.running()[0], "sub", s.stream.Name, "--shard", fmt.Sprint(shard), "--from", "earliest", "--to-end")
				if got := strings.Count(out, "\n"); got != len(want) {
					return fmt.Errorf("read %s shard %d: got %d records, want %d", s.durability, shard, got, len(want))
				}
				return nil
			})
		}
		w.administer("stream", "update", s.stream.Name, "--compaction-max-lag", "0", "--compaction-min-lag", "1000h")
	}
	time.Sleep(2 * compactionInterval) // followers clean on their own schedule
}

const compactionInterval = 500 * time.Millisecond

// storageSettings checks that a change preserves the settings, and that every broker reports their effect.
func storageSettings(v *view) []cell {
	if !v.compacted {
		return nowhere("the stream is neither compressed nor compacted")
	}
	before := v.status(v.dataSet).Spec
	settings := func() {
		if got := v.status(v.dataSet).Spec; got.Compaction != before.Compaction || got.StorageCompression != before.StorageCompression {
			v.Errorf("describe: got %+v, want the storage settings of %+v", got, before)
		}
	}
	figures := func() {
		settings()
		for _, n := range v.running() {
			testkit.Retry(v, n.Name+" reports the figures", compactionInterval, func(ctx context.Context) error {
				st, err := n.Admin().Stream(ctx, nameOf(v.stream))
				for _, k := range st.Shards {
					if k.ExpandedBytes <= k.LogBytes || k.Compaction.CleanedOffset == 0 {
						return fmt.Errorf("describe: got %+v, want a compressed and compacted shard", k)
					}
				}
				return err
			})
		}
	}
	return []cell{
		on(figures, restore, failover, drain),
		on(settings, trim, ageLimit, trimInGap, addShards),
		notApplicable("the change replaces the settings", sizeLimit, recreate, recreateMore, recreateFewer),
	}
}
