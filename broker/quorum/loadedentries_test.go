package quorum

import (
	"testing"
	"testing/synctest"

	"felix.dev/felix/broker/internal/base/memory"
)

func TestLargeRequestsToOneServerAreLimitedAndCharged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		budget := memory.New(1<<30, nil)
		l, sent := newLink(&Node{cfg: NodeConfig{Memory: budget}}, Server{}), make(chan struct{})
		for range 50 {
			go func() {
				e := loadedEntries{link: l}
				defer e.release()
				e.reserve(maxRequestBytes, nil)
				<-sent
			}()
		}
		synctest.Wait()
		if used := budget.Used(memory.Replication); used != maxLoadedRequests*maxRequestBytes {
			t.Errorf("%d bytes are charged", used)
		}
		if small := (loadedEntries{link: l}); !small.reserve(smallLoadBytes, nil) {
			t.Error("a small request was refused")
		}
		close(sent)
		if synctest.Wait(); budget.Used(memory.Replication) != 0 {
			t.Errorf("%d bytes remain charged", budget.Used(memory.Replication))
		}
	})
}
