package consistency

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"go.uber.org/goleak"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/base/lineage"
	"felix.dev/felix/broker/replica"
	"felix.dev/felix/broker/seglog"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// Each replica has two shards of 100 records and digests ten at a time. The cases change
// the responses of broker c. Every step continues from a cursor.
func TestCompareRecords(t *testing.T) {
	for name, tc := range map[string]struct {
		change func(digestRequest, *replica.Digest) error
		want   admin.Verification
	}{
		"equal":   {func(digestRequest, *replica.Digest) error { return nil }, admin.Verification{Records: 200}},
		"lagging": {func(_ digestRequest, d *replica.Digest) error { d.End = 35; return nil }, admin.Verification{Records: 70}},
		"trimmed meanwhile": {func(q digestRequest, d *replica.Digest) error {
			if q.From == 20 {
				*d = replica.Digest{Oldest: 50, End: 100}
			}
			return nil
		}, admin.Verification{Records: 140}},
		"different": {func(q digestRequest, d *replica.Digest) error {
			if q.Shard == 0 && q.From >= 20 {
				d.Sum++
			}
			return nil
		}, admin.Verification{Records: 120, Differences: []string{"s shard 0, offsets 20 to 29: records differ between [a b] and [c]"}}},
		"compacted further": {func(q digestRequest, d *replica.Digest) error {
			if d.Compaction.Point = 25; q.From < 25 || q.Shard == 1 && q.From == 25 {
				d.Sum++
			}
			return nil
		}, admin.Verification{
			Records: 115, Differences: []string{"s shard 1, offsets 25 to 34: records differ between [a b] and [c]"},
			Skipped: []string{
				"s shard 0 on c: offsets below 25 are at another stage of compaction",
				"s shard 1 on c: offsets below 25 are at another stage of compaction",
			},
		}},
		"missing": {
			func(digestRequest, *replica.Digest) error { return errors.New("missing") },
			admin.Verification{Records: 200, Skipped: []string{"s shard 0 on c: missing", "s shard 1 on c: missing"}},
		},
	} {
		t.Run(name, func(t *testing.T) {
			v := verification{nodes: []string{"a", "b", "c"}, Service: &Service{
				digest: func(_ context.Context, node string, q digestRequest) (d replica.Digest, err error) {
					next := min(q.From+10, q.To)
					d = replica.Digest{End: 100, Next: next, Records: next - q.From, Sum: next}
					if node == "c" {
						err = tc.change(q, &d)
					}
					return d, err
				},
			}}
			for more := true; more; more = v.result.Cursor != "" {
				shards, err := skipToCursor([]shardRange{{stream: "s"}, {digestRequest{Shard: 1}, "s"}}, v.result.Cursor)
				v.result.Cursor = ""
				if err := errors.Join(err, v.compareRecords(t.Context(), shards, time.Time{})); err != nil {
					t.Fatal(err)
				}
			}
			if diff := cmp.Diff(v.result, tc.want); diff != "" {
				t.Errorf("(-got +want)\n%s", diff)
			}
		})
	}
}

func TestCompactedReplicasAreComparedOnlyAfterAPass(t *testing.T) {
	for marks, differences := range map[seglog.CompactionMarks]int{
		{Point: 50, Cleaned: 50, Purged: 20, Swept: 20}: 1, {Point: 50, Cleaned: 50, Purged: 20}: 0, {Point: 50, Cleaned: 20}: 0,
	} {
		var v verification
		digests := []replica.Digest{{Next: 10, Sum: 1, Compaction: marks}, {Next: 10, Sum: 2, Compaction: marks}}
		v.compareDigests("s", &shardRange{}, []string{"a", "b"}, digests)
		if len(v.result.Differences) != differences || len(v.result.Skipped) != 2*(1-differences) {
			t.Errorf("compare at %+v: got %+v, want %d differences and otherwise two skipped replicas", marks, v.result, differences)
		}
	}
}

func TestCompareHistories(t *testing.T) {
	v := verification{nodes: []string{"a", "b", "c"}, Service: &Service{
		history: func(_ context.Context, node string, _ uint32) ([]byte, error) {
			if node == "b" {
				return nil, errNotOpen
			}
			return lineage.History{Terms: []lineage.Term{{Number: 2, Start: 1, ID: uint64(node[0])}}, Last: 1}.Append(nil), nil
		},
	}}
	v.compareHistories(t.Context())
	want := admin.Verification{Differences: []string{"a and c have conflicting Raft histories"}, Skipped: []string{"replica on b: the replica is not open"}}
	if diff := cmp.Diff(v.result, want); diff != "" || len(v.nodes) != 2 {
		t.Errorf("nodes %v (-got +want)\n%s", v.nodes, diff)
	}
}

func TestInvalidCursor(t *testing.T) {
	for _, cursor := range []string{"?", "AAAA"} {
		if _, err := skipToCursor(nil, cursor); err == nil {
			t.Errorf("cursor %q was accepted", cursor)
		}
	}
}
