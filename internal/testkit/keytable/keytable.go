package keytable

import (
	"context"
	"crypto/sha256"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/format/logpage"
	"felix.dev/felix/internal/testkit"
)

// Table is the expected content of a stream.
type Table struct {
	Name admin.Name
	// Want has a digest of each key's value.
	Want map[string]string
	// Last is the offset of the last write.
	Last uint64

	t      *testing.T
	random *rand.ChaCha8
}

// New returns an empty table.
func New(t *testing.T, name admin.Name) *Table {
	return &Table{Name: name, Want: map[string]string{}, t: t, random: rand.NewChaCha8([32]byte{})}
}

// Spec returns a compressed stream that is compacted at every check.
func (k *Table) Spec(durability string, tombstoneLifetime time.Duration) admin.StreamSpec {
	return admin.StreamSpec{Name: k.Name, Durability: durability, StorageCompression: "zstd", Compaction: admin.Compaction{
		Enabled: true, MaxLag: admin.Duration(time.Millisecond), TombstoneLifetime: admin.Duration(tombstoneLifetime),
	}}
}

func digest(value []byte) string { return fmt.Sprintf("%.4x", sha256.Sum256(value)) }

// Write publishes a value that compresses to about size bytes for each key. A key with the prefix "-" is deleted.
func (k *Table) Write(c *client.Client, size int, keys ...string) {
	k.t.Helper()
	for _, key := range keys {
		key, deleted := strings.CutPrefix(key, "-")
		m := client.Message{Key: []byte(key), Tombstone: deleted}
		if delete(k.Want, key); !deleted {
			m.Payload = make([]byte, 2*size)
			_, _ = k.random.Read(m.Payload[:size]) // never fails
			k.Want[key] = digest(m.Payload)
		}
		receipt, err := c.Publish(k.t.Context(), client.Stream{Namespace: k.Name.Namespace, Name: k.Name.Stream}, m)
		testkit.Must(k.t, err)
		k.Last = receipt.Offset
	}
}

// Log summarizes a shard's stored records.
type Log struct {
	Table                 map[string]string
	Values, Tombstones    int
	PlainValues, Removals int // values outside compressed batches, and compacted offsets
}

func (l *Log) add(r seglog.Record) error {
	if r.Kind == seglog.KindCompacted {
		l.Removals += int(r.Count)
	}
	events, err := logpage.Events(&r)
	attributes := events.Meta.Reader(0)
	for _, value := range events.All() {
		a := attributes.Next()
		if a.Null {
			l.Tombstones++
			delete(l.Table, string(a.Key))
			continue
		}
		l.Table[string(a.Key)] = digest(value)
		if l.Values++; !r.Compressed {
			l.PlainValues++
		}
	}
	return err
}

func (k *Table) read(ctx context.Context, api *admin.Client) (Log, error) {
	log := Log{Table: map[string]string{}}
	st, err := api.Stream(ctx, k.Name)
	if err != nil {
		return log, err
	}
	for from := uint64(0); ; {
		page, err := api.ReadLog(ctx, admin.ShardRef{Name: k.Name, Incarnation: st.Incarnation, PageVersion: admin.StoredPages}, from)
		if err != nil || len(page.Records) == 0 {
			return log, err
		}
		records, err := logpage.Parse(page.Records)
		for i := 0; err == nil && i < len(records); i++ {
			from, err = records[i].Next(), records[i].EachPart(log.add)
		}
		if err != nil {
			return log, err
		}
	}
}

// AwaitCompacted waits until the log has one value for each key, and the given number of tombstones. A tombstone remains if
// it was the last write.
func (k *Table) AwaitCompacted(api *admin.Client, tombstones int) {
	k.t.Helper()
	testkit.Retry(k.t, "compaction", 5*time.Second, func(ctx context.Context) error {
		log, err := k.read(ctx, api)
		if err == nil && (log.Values != len(k.Want) || log.Tombstones != tombstones) {
			err = fmt.Errorf("got %d values and %d tombstones, want %d and %d", log.Values, log.Tombstones, len(k.Want), tombstones)
		}
		return err
	})
}

// Verify checks the table that the stored records yield.
func (k *Table) Verify(api *admin.Client) (log Log) {
	k.t.Helper()
	testkit.Retry(k.t, "a read of the log", 100*time.Millisecond, func(ctx context.Context) (err error) {
		log, err = k.read(ctx, api)
		return err
	})
	if diff := cmp.Diff(k.Want, log.Table); diff != "" {
		k.t.Fatalf("key table of %s (-want +got):\n%s", k.Name, diff)
	}
	return log
}
