package replica

import (
	"testing"
	"time"
)

func TestCommitDelayEndsWhenPublishersReturn(t *testing.T) {
	var d commitDelay
	now := time.Unix(1, 0)
	if got := d.begin(now, time.Second, 1, false); got != 0 || d.active() {
		t.Errorf("a lone publisher is delayed by %v", got)
	}
	if got := d.begin(now, time.Second, 32, true); got != maxCommitDelay {
		t.Errorf("the limit is %v, want %v", got, maxCommitDelay)
	}
	if d.update(now, 31); !d.active() {
		t.Error("the delay ended after 31 of 32 records")
	}
	if d.update(now, 1); d.active() {
		t.Error("the delay continues after all records")
	}
}

func TestCommitDelayBacksOffAndRecovers(t *testing.T) {
	var d commitDelay
	now := time.Unix(1, 0)
	delayed := func(returnAfter time.Duration) (entries int) {
		for range 1000 {
			if d.begin(now, time.Millisecond, 8, true) > 0 {
				entries++
			}
			if d.update(now.Add(returnAfter), 8); d.active() {
				t.Fatal("the delay did not end")
			}
		}
		return entries
	}
	if n := delayed(time.Millisecond); n > 15 {
		t.Errorf("%d of 1000 entries waited for distant publishers", n)
	}
	if n := delayed(time.Microsecond); n < 1000-126 {
		t.Errorf("only %d of 1000 entries waited for nearby publishers", n)
	}
}
