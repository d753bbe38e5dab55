package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/internal/format/logpage"
	"felix.dev/felix/internal/format/shardstate"
	"felix.dev/felix/internal/testkit"
)

var commitEpoch = time.Unix(1_700_000_000, 0)

// secondsProposer applies the command at offset n at once, n seconds after commitEpoch.
type secondsProposer struct{ t *testing.T }

func (x secondsProposer) Propose(s *stream.Shard, p *stream.Publish) {
	results := make([]stream.Result, 1)
	testkit.Must(x.t, s.Apply(1, commitEpoch.Add(time.Duration(s.Mark())*time.Second).UnixMicro(), []stream.Batch{{Command: *p.Command}}, results))
	p.Done(results[0])
}

// withCommits returns a broker whose stream "orders" has commits at known times, and the state after each.
func withCommits(t *testing.T, commits ...[]stream.StateChange) (d *deployment, states []*shardstate.State) {
	t.Helper()
	d, ctx := deploy(t, 1), t.Context()
	st, err := d.BeginRestore(ctx, admin.RestoreRequest{Spec: admin.StreamSpec{Name: named("orders")}, Source: "test", FirstOffsets: []uint64{0}})
	testkit.Must(t, err)
	ref := admin.ShardRef{Name: named("orders"), Incarnation: st.Incarnation}
	log, _, err := seglog.Open(seglog.Config{Dir: t.TempDir(), Fsync: seglog.FsyncManual})
	testkit.Must(t, err)
	defer func() { testkit.Must(t, log.Close()) }()
	s, err := stream.OpenReplica(stream.Config{}, stream.Replicated{Proposer: secondsProposer{t}, Log: stream.Segments(log)})
	testkit.Must(t, err)
	for _, changes := range commits {
		offset, commitErr := s.Commit(ctx, stream.Commit{Changes: changes})
		records, _, readErr := log.Records(offset, 1, nil)
		_, err := d.ImportLog(ctx, ref, logpage.Append(nil, records...))
		testkit.Must(t, errors.Join(commitErr, readErr, err))
		states = append(states, s.Tables())
	}
	if _, err := d.ImportState(ctx, ref, []byte{1}); !errors.Is(err, &admin.Error{Code: admin.CodeInvalidRequest}) {
		t.Errorf("import of a truncated page: %v", err)
	}
	for cursor, more := "", true; more; more = cursor != "" {
		var page []byte
		page, cursor = s.Tables().Page(nil, cursor)
		_, err := d.ImportState(ctx, ref, page)
		testkit.Must(t, err)
	}
	_, err = d.FinishRestore(ctx, ref.Name, admin.FinishRestoreRequest{Incarnation: ref.Incarnation, NextOffsets: []uint64{s.Mark()}})
	testkit.Must(t, err)
	if _, err := d.ImportState(ctx, ref, nil); !errors.Is(err, &admin.Error{Code: admin.CodeConflict}) {
		t.Errorf("import into a stream that is in use: %v", err)
	}
	return d, states
}

func (d *deployment) wantState(name string, want *shardstate.State) {
	t := d.t
	t.Helper()
	st, err := d.Stream(t.Context(), named(name))
	testkit.Must(t, err)
	batch := new(shardstate.State).Begin()
	for cursor, more := "", true; more; more = cursor != "" {
		p, err := retry(t.Context(), func(ctx context.Context) (admin.StatePage, error) {
			return d.ReadState(ctx, admin.ShardRef{Name: named(name), Incarnation: st.Incarnation}, cursor)
		})
		testkit.Must(t, errors.Join(err, batch.LoadPage(p.Entries)))
		cursor = p.Cursor
	}
	if got := batch.Finish(); got.Sum() != want.Sum() {
		t.Errorf("stream %s has %d bytes of state that differ from the expected %d", name, got.Size(), want.Size())
	}
}

func TestRestoresShardState(t *testing.T) {
	testkit.Raced(t)
	testkit.Long(t)
	t.Parallel()
	d, states := withCommits(t,
		[]stream.StateChange{{Key: "a", Value: make([]byte, shardstate.PageBytes)}, {Key: "b", Value: []byte("1")}},
		[]stream.StateChange{{Key: "b", Value: []byte("2")}, {Key: "b", Value: []byte("3")}, {Key: "c"}},
		[]stream.StateChange{{Key: "b", Delete: true}},
	)
	r := openRepository(t, t.TempDir())
	r.duringUpload(1, func() { d.publish("orders", 3, 0) }) // between the copies of the log and of the state
	r.create(d)
	r.failAfter("", 0)
	second := r.create(d)
	if r.verified() != 2 || second.UploadedBytes > 10<<10 {
		t.Errorf("an unchanged shard uploaded %d bytes", second.UploadedBytes)
	}
	for i, want := range append([]*shardstate.State{nil}, states...) {
		o := ordersAs(fmt.Sprint("until-", i))
		o.Until = commitEpoch.Add(time.Duration(i-1) * time.Second)
		r.restore(d, o)
		d.wantState(o.As.Stream, want)
	}

	ids, err := r.listIDs(t.Context())
	testkit.Must(t, err)
	cluster := deploy(t, 3)
	r.restore(asQuorum{cluster}, RestoreOptions{Backup: ids[1]})
	cluster.wantEvents("orders", d.events("orders"))
	cluster.wantState("orders", states[2])
}

// asQuorum restores every stream as a Quorum stream.
type asQuorum struct{ Broker }

func (b asQuorum) BeginRestore(ctx context.Context, req admin.RestoreRequest) (admin.Stream, error) {
	req.Spec.Durability, req.StateBytes, req.QuorumStateBytes = "Quorum", 0, req.StateBytes
	return b.Broker.BeginRestore(ctx, req)
}

func TestUntilFailsAtACommitWithoutUndoData(t *testing.T) {
	t.Parallel()
	d, _ := withCommits(t, nil, slices.Repeat([]stream.StateChange{{Key: "a", Value: make([]byte, stream.MaxStateValueBytes)}}, 6))
	r := openRepository(t, t.TempDir())
	r.create(d)
	o := ordersAs("copy")
	o.Until = commitEpoch
	if _, err := r.Restore(t.Context(), d, o); err == nil || !strings.Contains(err.Error(), "the commit at offset 1") {
		t.Errorf("got %v", err)
	}
}
