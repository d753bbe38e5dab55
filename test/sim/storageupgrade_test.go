package sim

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"felix.dev/felix/broker/admin"
)

// plainFormat is the last format version without compressed batches and compaction.
const plainFormat = 7

// upgrade restarts the brokers with the current format version, finalizes it during a fault, and then applies the
// stream's storage settings. The clients continue meanwhile.
func (s *storage) upgrade() {
	s.settle()
	for _, n := range s.brokers {
		n.Config.Tuning.FormatVersion = 0
		s.applyFault("upgrade", n, pick(s.run, stop, stop, powerOff))
		s.settle()
	}
	s.checkNotFinalized()

	via, victim := pick(s.run, s.brokers...).Admin(), pick(s.run, s.brokers...)
	ctx, cancel := context.WithTimeout(s.t.Context(), 3*time.Second)
	defer cancel()
	var request sync.WaitGroup
	request.Go(func() {
		_, err := via.Finalize(ctx, "")
		s.logf("finalize: error %v", err)
	})
	time.Sleep(time.Duration(s.rand.Int64N(int64(10 * time.Millisecond))))
	s.hit(victim, pick(s.run, "", "power off", "isolate", "blackout"), s.oneIn(2))
	request.Wait()
	_ = s.applySettings() // if this succeeds, the victim can miss both the finalization and the first passes
	s.pause(2 * shortTombstones)

	s.settle()
	s.within(syncLimit, "finalize and apply the storage settings", func(ctx context.Context) error {
		if _, err := via.Finalize(ctx, ""); err != nil {
			return err
		}
		return s.applySettings()
	})
	s.finalized.Store(true)
}

func (s *storage) applySettings() error {
	return s.administer("apply the storage settings", func(ctx context.Context, a *admin.Client) error {
		_, err := a.UpdateStream(ctx, s.spec.Name, admin.StreamChange{StorageCompression: &s.spec.StorageCompression, Compaction: &s.spec.Compaction})
		return err
	})
}

// checkNotFinalized requires upgraded brokers to reject the storage settings and to store only plain batches.
func (s *storage) checkNotFinalized() {
	for name, change := range map[string]admin.StreamChange{
		"compression": {StorageCompression: new("zstd")}, "compaction": {Compaction: &admin.Compaction{Enabled: true}},
	} {
		s.within(syncLimit, "enable "+name+" before finalizing", func(ctx context.Context) error {
			_, err := s.brokers[0].Admin().UpdateStream(ctx, s.spec.Name, change)
			if rejected, ok := errors.AsType[*admin.Error](err); !ok || rejected.Detail == nil || rejected.Detail.Reason != "not_finalized" {
				return fmt.Errorf("got %w, want the reason not_finalized", err)
			}
			return nil
		})
	}
	for _, log := range s.scanReplicas() {
		if log.compressed > 0 {
			s.t.Fatalf("compressed batches on %s before finalizing: got %d, want 0", log.node, log.compressed)
		}
	}
}
