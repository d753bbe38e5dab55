package ledger

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"felix.dev/felix/test/kube/e2e/report"
)

// play builds the report of one publisher. The records in acks are acknowledged with their number as the offset, and
// those in reads are received in that order.
func play(published int, acks []uint64, reads []uint64) report.Report {
	l := New("run", 1)
	payloads := make([][]byte, published)
	for i := range payloads {
		payloads[i] = make([]byte, HeaderSize)
		l.Next(0, payloads[i])
	}
	for i, n := range acks {
		l.Acked(0, n, n, time.Unix(int64(i*i), 0))
	}
	audit := l.Audit()
	for _, n := range reads {
		l.Read(payloads[n], n, 0)
		audit.Take(payloads[n], n)
	}
	var r report.Report
	l.Fill(&r)
	r.AuditLost, r.Audited = audit.Lost(), audit.Read
	return r
}

func TestLedger(t *testing.T) {
	tests := map[string]struct {
		published   int
		acks, reads []uint64
		want        report.Report
	}{
		"all is well": {
			published: 3, acks: []uint64{0, 1, 2}, reads: []uint64{0, 1, 2},
			want: report.Report{Published: 3, Acked: 3, Received: 3, Audited: 3},
		},
		"an acknowledged record is missing": {
			published: 3, acks: []uint64{0, 1, 2}, reads: []uint64{0, 2},
			want: report.Report{Published: 3, Acked: 3, Received: 2, Audited: 2, Lost: 1, AuditLost: 1},
		},
		"one of unknown outcome may be missing": {
			published: 3, acks: []uint64{0, 2}, reads: []uint64{0, 2},
			want: report.Report{Published: 3, Acked: 2, Received: 2, Audited: 2},
		},
		"twice": {
			published: 2, acks: []uint64{0, 1}, reads: []uint64{0, 0, 1},
			want: report.Report{Published: 2, Acked: 2, Received: 3, Audited: 3, Repeated: 1},
		},
		"out of order": {
			published: 2, acks: []uint64{0, 1}, reads: []uint64{1, 0},
			want: report.Report{Published: 2, Acked: 2, Received: 2, Audited: 2, Disordered: 1},
		},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			got := play(tt.published, tt.acks, tt.reads)
			got.FirstAck, got.PublishPause = time.Time{}, report.Pause{}
			if diff := cmp.Diff(tt.want, got); diff != "" {
				t.Errorf("(-want +got)\n%s", diff)
			}
		})
	}
}

func TestPauseIsTheLongestOfAnyPublisher(t *testing.T) {
	r := play(4, []uint64{0, 1, 2, 3}, nil) // acknowledged at 0, 1, 4 and 9 seconds
	want := report.Pause{Longest: 5 * time.Second, Began: time.Unix(4, 0)}
	if diff := cmp.Diff(want, r.PublishPause); diff != "" {
		t.Errorf("(-want +got)\n%s", diff)
	}
}

func TestMisplacedRecord(t *testing.T) {
	l := New("run", 1)
	payload := make([]byte, HeaderSize)
	l.Acked(0, l.Next(0, payload), 7, time.Now())
	l.Read(payload, 8, 0)
	var r report.Report
	if l.Fill(&r); r.Misplaced != 1 {
		t.Errorf("misplaced: %d, want 1", r.Misplaced)
	}
}

func TestRecordOfAnotherRunIsIgnored(t *testing.T) {
	payload := make([]byte, HeaderSize)
	New("one", 1).Next(0, payload)
	if l := New("other", 1); l.Read(payload, 0, 0) {
		t.Error("a record of another run was taken for one of ours")
	}
}
