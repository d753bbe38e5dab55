package bench

import (
	"errors"
	"strings"
	"testing"

	"felix.dev/felix/client"
)

func TestCheckNoDrops(t *testing.T) {
	boom := &client.LostError{Err: errors.New("boom")}
	s := &session{subscribers: []*subscriber{{tally: &tally{}}, {stalled: true, tally: &tally{lostErr: errors.New("as meant")}}, {tally: &tally{lostErr: boom}}}}
	if err := s.checkNoDrops(totals{Expected: 9, Delivered: 9}); err != nil {
		t.Errorf("nothing was dropped: %v", err)
	}
	err := s.checkNoDrops(totals{Expected: 9, Delivered: 5, Dropped: 4, Lost: 1})
	if !errors.Is(err, boom) || !strings.Contains(err.Error(), "4 of 9") || !strings.Contains(err.Error(), "1 subscriptions were lost") {
		t.Errorf("error %v", err)
	}
	s.subscribers = s.subscribers[:2]
	if err := s.checkNoDrops(totals{Expected: 9, Delivered: 5, Dropped: 4, Lagged: 1}); err == nil {
		t.Error("four were dropped")
	}
}
