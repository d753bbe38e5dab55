package stream

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestFailedAdditionLeavesTheFenceOfAnother(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := openShard(t, Config{}, &fakeLog{auto: true})
		want := func(count uint32) {
			t.Helper()
			if got := s.PendingShards(); got != count {
				t.Errorf("the shard is fenced for %d shards, want %d", got, count)
			}
		}
		for _, count := range []uint32{3, 5, 4} {
			s.fence.set(requiredShards{count, time.Now().Add(time.Second)})
		}
		want(5)
		s.UnfenceCommits(5)
		s.UnfenceCommits(4)
		want(3)
		time.Sleep(time.Second)
		want(0)
	})
}
