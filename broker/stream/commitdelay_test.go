package stream

import (
	"testing"
	"testing/synctest"
	"time"

	"felix.dev/felix/broker/internal/base/commitdelay"
	"felix.dev/felix/internal/testkit"
)

// delayedShard returns a shard that has acknowledged 16 records, and delays the 17th until 16 more arrive.
func delayedShard(t *testing.T) (s *Shard, l *fakeLog, delayed <-chan Result) {
	t.Helper()
	l = &fakeLog{}
	s = openShard(t, Config{}, l)
	publish(s, make([]string, minDelayRecords)...)
	delayed = publish(s, "c")
	time.Sleep(time.Millisecond)
	l.commit()
	wantWritten(t, l, 16)
	return s, l, delayed
}

func wantWritten(t *testing.T, l *fakeLog, want uint64) {
	t.Helper()
	synctest.Wait()
	if got := l.Next(); got != want {
		t.Fatalf("the log has %d records, want %d", got, want)
	}
}

func TestAcknowledgedPublishersShareTheNextSync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, l, _ := delayedShard(t)
		publish(s, "a")
		wantWritten(t, l, 16)
		publish(s, make([]string, minDelayRecords-1)...)
		wantWritten(t, l, 33)
		if l.appends != 2 {
			t.Errorf("%d appends, want 2", l.appends)
		}
	})
}

func TestCommitDelayExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, l, _ := delayedShard(t)
		time.Sleep(commitdelay.Max)
		wantWritten(t, l, 17)
	})
}

func TestCommandsDoNotOvertakeDelayedPublishes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, l, _ := delayedShard(t)
		l.release()
		testkit.Must(t, durableOf(t, s).preempt(nil))
		wantWritten(t, l, 17)
		durableOf(t, s).run()
	})
}

func TestCloseWritesDelayedPublishes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, l, delayed := delayedShard(t)
		l.release()
		began := time.Now()
		closeShard(t, s, EndShutdown)
		testkit.Must(t, (<-delayed).Err)
		if waited := time.Since(began); waited != 0 {
			t.Errorf("Close waited %v", waited)
		}
	})
}

func TestSequentialPublisherIsNeverDelayed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &fakeLog{}
		s := openShard(t, Config{}, l)
		publish(s, make([]string, minDelayRecords)...)
		time.Sleep(time.Millisecond)
		l.commit()
		publish(s, "d")
		wantWritten(t, l, 17)
	})
}
