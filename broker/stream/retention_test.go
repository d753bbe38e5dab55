package stream

import (
	"testing"
	"testing/synctest"
	"time"

	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/broker/vfs/faultfs"
)

const retainedAge = time.Minute

func openRetained(t *testing.T, disk *faultfs.FS, failed func(error)) *Shard {
	t.Helper()
	var log *seglog.Log
	s, err := Open(Config{}, func(h Hooks) (_ Log, err error) {
		log, _, err = seglog.Open(seglog.Config{
			FS: disk, Dir: "/log", Committed: h.Committed, OnRecover: h.OnRecover,
			RestoreState: h.RestoreState, SnapshotState: h.SnapshotState, MayPunch: func() bool { return true },
		})
		return Segments(log), err
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		closeShard(t, s, EndShutdown)
		if err := log.Close(); err != nil {
			t.Error(err)
		}
	})
	s.Retain(log, seglog.Retention{MaxAge: retainedAge}, failed)
	return s
}

func TestRetentionExpiresTricklingShard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk, failed := faultfs.New(1), func(err error) { t.Error(err) }
		s := openRetained(t, disk, failed)
		send := func(sequence uint64) {
			t.Helper()
			done := make(chan Result, 1)
			s.Publish(&Publish{
				Records: records(string(make([]byte, 1000))), HasProducer: true, Producer: 7, Sequence: sequence,
				Done: func(r Result) { done <- r },
			})
			if r := <-done; r.Err != nil || r.Offset != sequence {
				t.Fatalf("batch %d: %+v", sequence, r)
			}
		}
		empty := s.Info().LogBytes
		stalled, live := subscribe(t, s, SubscribeOptions{ID: 1}), subscribe(t, s, SubscribeOptions{ID: 2, Offsets: true})
		const total = 200
		for second := range uint64(total) {
			send(second)
			if got, st := drain(t, live); len(got) != 1 || st != Idle {
				t.Fatalf("second %d: %d events, status %v", second, len(got), st)
			}
			expired := second - min(second, 60)
			if i := s.Info(); i.Oldest > expired || i.Oldest+5 < expired || i.LogBytes > 140*1100 {
				t.Fatalf("second %d: %+v", second, i)
			}
			time.Sleep(time.Second)
		}
		ring := s.Info().TailBytes
		time.Sleep(retainedAge + minRetentionWait)
		if i := s.Info(); i.Oldest != total || i.LogBytes != empty || i.TailBytes > min(ring, 128<<10) {
			t.Errorf("quiet shard: %+v", i)
		}
		if _, st := stalled.Next(1<<10, 1<<10); st != Ended || stalled.End().Reason != EndTooOld {
			t.Errorf("stalled subscriber: status %v, want too_old", st)
		}
		if _, st := drain(t, live); st != Idle {
			t.Errorf("live subscriber: status %v", st)
		}
		s = openRetained(t, disk.CrashImage(faultfs.Drop, 1), failed)
		send(total - 1) // a duplicate
		send(total)
	})
}

func TestRetentionExpiresOnUnwritableDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk, failures := faultfs.New(1), make(chan error, 100)
		s := openRetained(t, disk, func(err error) { failures <- err })
		empty := s.Info().LogBytes
		mustPublish(t, s, "old")
		disk.Inject(faultfs.Fault{Op: faultfs.OpWrite, Times: -1})
		time.Sleep(2 * retainedAge)
		if s.Oldest() != 1 || len(failures) != 1 {
			t.Errorf("oldest offset %d, %d failures reported", s.Oldest(), len(failures))
		}
		disk.Heal()
		time.Sleep(2 * minRetentionWait)
		if got := s.Info().LogBytes; got != empty {
			t.Errorf("%d bytes after the disk recovered, want %d", got, empty)
		}
	})
}

func TestRetentionBySizeKeepsTailRing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		failed := func(err error) { t.Error(err) }
		s := openRetained(t, faultfs.New(1), failed)
		s.Retain(s.retention.log, seglog.Retention{MaxAge: time.Hour, MaxBytes: 64 << 10}, failed)
		lagging := subscribe(t, s, SubscribeOptions{ID: 1, Offsets: true})
		const total = 30
		for range total {
			mustPublish(t, s, string(make([]byte, 8<<10)))
		}
		time.Sleep(2 * maxRetentionWait)
		if got, st := drain(t, lagging); s.Oldest() == 0 || len(got) != total || st != Idle {
			t.Errorf("oldest offset %d, %d events, status %v", s.Oldest(), len(got), st)
		}
	})
}

func TestQuietShardEndsWithinSizeLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const limit = 512 << 10
		failed := func(err error) { t.Error(err) }
		s := openRetained(t, faultfs.New(1), failed)
		s.Retain(s.retention.log, seglog.Retention{MaxBytes: limit}, failed)
		for range 100 {
			mustPublish(t, s, string(make([]byte, 10<<10)))
			time.Sleep(minRetentionWait + time.Second)
			if i := s.Info(); i.LogBytes > limit || i.Oldest > 0 && i.LogBytes < limit*7/8 {
				t.Fatalf("%+v", i)
			}
		}
	})
}

func TestRaisedRetentionDoesNotRestoreRecordsAfterRestart(t *testing.T) {
	for _, raised := range []seglog.Retention{{}, {MaxAge: time.Hour}} {
		for _, failWrite := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				disk, failed := faultfs.New(1), func(error) {}
				s := openRetained(t, disk, failed)
				mustPublish(t, s, "expired")
				time.Sleep(retainedAge * 3 / 4)
				mustPublish(t, s, "retained")
				time.Sleep(retainedAge / 2)
				if failWrite {
					disk.Inject(faultfs.Fault{Op: faultfs.OpWrite, Times: -1})
				}
				s.Retain(s.retention.log, raised, failed)
				if failWrite {
					synctest.Wait()
					disk.Heal()
					time.Sleep(2 * minRetentionWait)
				}
				log, recovery, err := seglog.Open(seglog.Config{FS: disk.CrashImage(faultfs.Drop, 1), Dir: "/log"})
				if err != nil {
					t.Fatal(err)
				}
				if err := log.Close(); err != nil || recovery.Oldest != 1 || recovery.Next != 2 {
					t.Errorf("limits %+v, failed write %v: recovery %+v, %v", raised, failWrite, recovery, err)
				}
			})
		}
	}
}
