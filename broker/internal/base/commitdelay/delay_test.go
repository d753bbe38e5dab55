package commitdelay

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

const round = time.Millisecond

func TestEndsWhenPublishersReturn(t *testing.T) {
	var d Delay
	now := time.Unix(1, 0)
	if got := d.Begin(now, Commit{Duration: time.Second, Publishes: 1, Records: 64}); got != 0 || d.Active() {
		t.Errorf("a lone publisher is delayed by %v", got)
	}
	if got := d.Begin(now, Commit{Duration: time.Microsecond, Publishes: 32, Records: 32, Queued: 32}); got != 0 || d.Active() {
		t.Errorf("a commit without a sync is delayed by %v", got)
	}
	if got := d.Begin(now, Commit{Duration: time.Second, Publishes: 32, Records: 32, Queued: 32}); got != Max {
		t.Errorf("the limit is %v, want %v", got, Max)
	}
	if d.Update(now, 31); !d.Active() {
		t.Error("the delay ended after 31 of 32 records")
	}
	if d.Update(now, 1); d.Active() {
		t.Error("the delay continues after all records")
	}
}

// simulation is a queue with one commit in flight at a time.
type simulation struct {
	delay    Delay
	disabled bool
	now      time.Duration
	arrivals []time.Duration // ascending
	// turnaround is the time from an acknowledgement to the publisher's next record, or 0 for paced publishers.
	turnaround time.Duration
}

// run returns the mean size of the commits and the mean latency of their records.
func (s *simulation) run(commits int) (size float64, latency time.Duration) {
	at := func() time.Time { return time.Unix(1, 0).Add(s.now) }
	arrived := func() int {
		n, _ := slices.BinarySearch(s.arrivals, s.now+1)
		return n
	}
	records := 0
	for range commits {
		s.now = max(s.now, s.arrivals[0])
		n := arrived()
		s.now += round
		for _, sent := range s.arrivals[:n] {
			latency += s.now - sent
		}
		s.arrivals, records = s.arrivals[n:], records+n
		next, deadline := arrived(), s.now
		if !s.disabled {
			deadline += s.delay.Begin(at(), Commit{Duration: round, Publishes: n, Records: n, Queued: next})
		}
		for i := 0; i < n && s.turnaround > 0; i++ {
			s.arrivals = append(s.arrivals, s.now+s.turnaround+time.Duration(i)*time.Microsecond)
		}
		for ; s.delay.Active(); next++ {
			s.now = min(s.arrivals[next], deadline)
			s.delay.Update(at(), 1)
		}
	}
	return float64(records) / float64(commits), latency / time.Duration(records)
}

func spread(n int, over time.Duration) (arrivals []time.Duration) {
	random := rand.New(rand.NewPCG(1, 2))
	for range n {
		arrivals = append(arrivals, time.Duration(random.Int64N(int64(over))))
	}
	slices.Sort(arrivals)
	return arrivals
}

func TestGathersPublishersThatWaitForAcknowledgements(t *testing.T) {
	for _, turnaround := range []time.Duration{round / 4, round, 3 * round / 2, 5 * round / 2} {
		s := simulation{arrivals: spread(64, round+turnaround), turnaround: turnaround}
		s.run(10)
		if size, _ := s.run(100); size != 64 {
			t.Errorf("with a turnaround of %v, a commit has %.1f of 64 records", turnaround, size)
		}
	}
}

func TestBarelyDelaysPacedPublishers(t *testing.T) {
	for _, perRound := range []float64{0.1, 0.5, 2, 20} {
		arrivals := spread(200_000, time.Duration(200_000/perRound*float64(round)))
		_, with := (&simulation{arrivals: arrivals}).run(5000)
		_, without := (&simulation{arrivals: arrivals, disabled: true}).run(5000)
		if with > without*105/100 {
			t.Errorf("at %v records per round, the mean latency is %v instead of %v", perRound, with, without)
		}
	}
}

func TestBacksOffAndRecovers(t *testing.T) {
	const distant = 20 * round
	s := simulation{arrivals: spread(64, distant), turnaround: distant}
	_, with := s.run(2000)
	_, without := (&simulation{arrivals: spread(64, distant), turnaround: distant, disabled: true}).run(2000)
	if with += distant; with > (without+distant)*102/100 {
		t.Errorf("distant publishers have a mean latency of %v instead of %v", with, without+distant)
	}
	s.arrivals, s.turnaround = spread(64, round), round
	for i := range s.arrivals {
		s.arrivals[i] += s.now
	}
	s.run(600)
	if size, _ := s.run(100); size != 64 {
		t.Errorf("after the publishers have moved closer, a commit has %.1f of 64 records", size)
	}
}
