package ledger

import (
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestFollower(t *testing.T) {
	payloads := make([][]byte, 6)
	l := New("run", 2)
	for i := range payloads {
		payloads[i] = make([]byte, HeaderSize)
		l.Next(1, payloads[i])
	}
	tests := map[string]struct {
		reads []uint64
		gap   uint64
		want  Followed
	}{
		"nothing yet":                {},
		"all":                        {reads: []uint64{0, 1, 2}, want: Followed{Received: 3, Position: 3}},
		"from when it came":          {reads: []uint64{2, 3}, want: Followed{Received: 2, Before: 2, Position: 4}},
		"one is missing":             {reads: []uint64{0, 2, 3}, want: Followed{Received: 3, Missing: 1, Position: 4}},
		"twice":                      {reads: []uint64{0, 1, 1, 2}, want: Followed{Received: 4, Repeated: 1, Position: 3}},
		"out of order":               {reads: []uint64{0, 2, 1, 3}, want: Followed{Received: 4, Missing: 1, Repeated: 1, Position: 4}},
		"offsets that were not sent": {reads: []uint64{0}, gap: 7, want: Followed{Received: 1, Gaps: 7, Position: 1}},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			f := Follow("run", 2)
			for _, n := range tt.reads {
				f.Take(payloads[n], tt.gap)
			}
			if diff := cmp.Diff(tt.want, f.Followed()); diff != "" {
				t.Errorf("(-want +got)\n%s", diff)
			}
		})
	}
	f := Follow("other", 2)
	if f.Take(payloads[0], 0); f.Followed() != (Followed{}) {
		t.Errorf("a record of another run was taken for one of ours: %+v", f.Followed())
	}
}
