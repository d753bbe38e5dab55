package brokertest

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/base/compaction"
	"felix.dev/felix/broker/internal/lifecycle/backend"
	"felix.dev/felix/broker/internal/ops/parts"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

// CleanerFixture has the compacted stream s, on a standalone broker or on three members.
type CleanerFixture struct {
	*simcluster.Cluster

	T *testing.T
}

// EagerCompaction returns settings that compact a record as soon as possible.
func EagerCompaction() admin.Compaction {
	return admin.Compaction{Enabled: true, MaxLag: admin.Duration(time.Millisecond)}
}

// CleanedShard returns a broker's replica of shard 0 of the stream s, or nil if there is none. b may be nil.
func CleanedShard(b *broker.Broker) *backend.Shard {
	if b == nil || parts.Of(b).Streams.Get(Named("s").CatalogName()) == nil {
		return nil
	}
	return parts.Of(b).Streams.Get(Named("s").CatalogName()).Status(0).Shard
}

// Leader waits until the shard has a leader, and returns that replica.
func (f CleanerFixture) Leader() (s *backend.Shard) {
	f.T.Helper()
	testkit.Eventually(f.T, "the shard has a leader", func() bool {
		return slices.ContainsFunc(f.Nodes(), func(n *simcluster.Node) bool {
			s = CleanedShard(n.Broker())
			return s != nil && s.Leads()
		})
	})
	return s
}

// Send publishes a record whose key is its first letter. A single letter is a tombstone.
func (f CleanerFixture) Send(record string, p *stream.Publish) uint64 {
	f.T.Helper()
	done := make(chan stream.Result, 1)
	p.Records, p.Done = wire.RecordsOf([]byte(record[1:])), func(r stream.Result) { done <- r }
	p.Records.Meta = p.Records.Meta.Append(1, wire.Attributes{Keyed: true, Key: []byte(record[:1]), Null: len(record) == 1})
	f.Leader().Publish(p)
	r := <-done
	testkit.Must(f.T, r.Err)
	return r.Offset
}

// Publish calls Send for each word of records.
func (f CleanerFixture) Publish(records string) {
	f.T.Helper()
	for record := range strings.FieldsSeq(records) {
		f.Send(record, new(stream.Publish))
	}
}

// Configure replaces the stream's compaction settings.
func (f CleanerFixture) Configure(settings admin.Compaction) {
	f.T.Helper()
	ReplaceCompaction(f.T, f.Node("a").Admin(), settings)
}

// WantAfter checks the records of every running replica after some simulated time.
func (f CleanerFixture) WantAfter(delay time.Duration, want string) {
	f.T.Helper()
	time.Sleep(delay)
	f.Leader()
	for _, n := range f.Nodes() {
		if s := CleanedShard(n.Broker()); s != nil {
			records, _, err := s.Read(f.T.Context(), stream.ReadOptions{From: s.Oldest()})
			var got []string
			for _, r := range records {
				got = append(got, string(r.Key)+string(r.Payload))
			}
			if err != nil || strings.Join(got, " ") != want {
				f.T.Fatalf("read on %s: got %v, %v with %+v; want [%s]", n.Name, got, err, s.Cleaning().Status(), want)
			}
		}
	}
}

// AwaitCleaner waits until a shard's compaction status satisfies ok.
func AwaitCleaner(t testing.TB, s *backend.Shard, what string, ok func(compaction.Status) bool) {
	t.Helper()
	testkit.Eventually(t, what, func() bool { return ok(s.Cleaning().Status()) }, func() string { return fmt.Sprintf("%+v", s.Cleaning().Status()) })
}

// ReplaceCompaction gives stream s exactly the given settings.
func ReplaceCompaction(t *testing.T, api *admin.Client, settings admin.Compaction) {
	t.Helper()
	st, err := api.Stream(Bounded(t), Named("s"))
	testkit.Must(t, err)
	_, err = api.UpdateStream(Bounded(t), Named("s"), admin.StreamChange{Compaction: &settings, If: admin.StreamCondition{Compaction: &st.Spec.Compaction}})
	testkit.Must(t, err)
}
