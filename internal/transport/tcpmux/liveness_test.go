package tcpmux

import (
	"testing"
	"testing/synctest"
	"time"

	"felix.dev/felix/internal/testkit"
)

// pause delays the connection's next idle check, as a pause of the process does.
func pause(c *Conn, d time.Duration) {
	c.mu.Lock()
	c.idleTimer.Reset(d)
	c.mu.Unlock()
	time.Sleep(d)
	synctest.Wait()
}

func TestPauseDoesNotCountAsSilence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := rawPeer(t, testConfig())
		pause(c, time.Hour)
		testkit.Must(t, c.Context().Err())
		resumed := time.Now()
		if err := closeReason(c); time.Since(resumed) != time.Minute {
			t.Errorf("silent peer after a pause: got %v after %v, want a timeout after 1m", err, time.Since(resumed))
		}
	})
}

func TestRepeatedPausesEndASilentConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := rawPeer(t, testConfig())
		for range maxLateChecks + 1 {
			pause(c, time.Hour)
		}
		if c.Context().Err() == nil {
			t.Error("silent peer after repeated pauses: the connection is open, want it closed")
		}
	})
}
