//go:build scaling

package scaling

import (
	"context"
	"fmt"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

const keysPerTable = 1000

var payload = make([]byte, 100)

func tablePrefix(table int) string { return fmt.Sprintf("user-%04d/", table) }

// keyAt returns the key of record i. Consecutive records belong to different tables.
func (e *env) keyAt(i int) []byte {
	tables := e.size / keysPerTable
	return fmt.Appendf(nil, "%s%04d", tablePrefix(i%tables), i/tables)
}

// publishInterleavedKeys creates a compacted stream for each size.
func publishInterleavedKeys(e *env) {
	s := numbered("keys", e.size)
	testkit.Must(e.t, e.create(s, admin.StreamSpec{Durability: "Durable", Compaction: admin.Compaction{Enabled: true}}))
	testkit.Must(e.t, publish(e.ctx, e.dial(), s, e.size, func(i int) client.Message { return client.Message{Key: e.keyAt(i), Payload: payload} }))
	testkit.Eventually(e.t, "the first compaction has ended", func() bool {
		st, err := e.admin.Stream(e.ctx, nameOf(s))
		return err == nil && st.Shards[0].Compaction.CleanedOffset > 0 && st.Shards[0].Compaction.State == "idle"
	})
}

func readValue(e *env) operation {
	c, random := e.dial(), testkit.Rand(e.t)
	return func(ctx context.Context) error {
		key := e.keyAt(random.IntN(e.size))
		_, found, err := c.Value(ctx, numbered("keys", e.size), key)
		if err == nil && !found {
			return fmt.Errorf("read key %s: got no value, want one", key)
		}
		return err
	}
}

func loadTable(e *env) operation {
	c, next := e.dial(), 0
	return func(ctx context.Context) error {
		next++
		prefix := tablePrefix(next % (e.size / keysPerTable))
		table, err := c.OpenTable(ctx, numbered("keys", e.size), client.TableConfig{Keys: client.KeyPrefixes(prefix)})
		if err != nil {
			return err
		}
		defer table.Close()
		if err = table.WaitSynced(ctx); err == nil && table.Len() != keysPerTable {
			return fmt.Errorf("load table %s: got %d keys, want %d", prefix, table.Len(), keysPerTable)
		}
		return err
	}
}
