package backup

import (
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

func TestRetentionRemovesNoRecordOfTheRestoreTime(t *testing.T) {
	testkit.Raced(t)
	t.Parallel()
	simulate(t, func(t *testing.T, d, _ *deployment, r *testRepository) {
		ctx := t.Context()
		update := func(name string, change admin.StreamChange) {
			_, err := d.UpdateStream(ctx, named(name), change)
			testkit.Must(t, err)
		}
		for name, onFull := range map[string]string{"rejecting": "RejectNew", "trimmed": "DropOldest"} {
			d.create(admin.StreamSpec{Name: named(name), Retention: admin.Retention{MaxBytes: 2 << 20, OnFull: onFull}})
			d.publish(name, 96, 16<<10)
		}
		update("rejecting", admin.StreamChange{Retention: &admin.Retention{MaxBytes: 1 << 20, OnFull: "RejectNew"}})
		update("trimmed", admin.StreamChange{Shards: new(uint32(2))})
		r.create(d)
		d.trim("trimmed", 90)
		time.Sleep(15 * time.Second)
		for range 96 {
			_, err := d.records.Publish(ctx, client.Stream{Namespace: "default", Name: "trimmed"}, client.Message{Key: []byte("b"), Payload: make([]byte, 16<<10)})
			testkit.Must(t, err)
		}
		until := r.moment()
		d.trim("trimmed", 92)
		update("rejecting", admin.StreamChange{Retention: &admin.Retention{MaxBytes: 1 << 20, OnFull: "DropOldest"}})
		r.create(d)

		for name, shard := range map[string]int{"rejecting": 0, "trimmed": 1} {
			r.restore(d, RestoreOptions{Streams: []admin.Name{named(name)}, As: named(name + "2"), Until: until})
			time.Sleep(15 * time.Second) // for retention
			st, err := d.Stream(ctx, named(name+"2"))
			testkit.Must(t, err)
			if k := st.Shards[shard]; k.OldestOffset != 0 || k.LogBytes < 96*16<<10 {
				t.Errorf("restore %s: shard %d has %d bytes from offset %d, want 96 records from 0", name, shard, k.LogBytes, k.OldestOffset)
			}
		}
	})
}
