package transport

import (
	"testing"
	"time"

	"github.com/quic-go/quic-go"
)

func FuzzShutdownReason(f *testing.F) {
	f.Add(ShutdownReason, int64(0))
	f.Add(spreadPrefix+"-3s", int64(2500*time.Millisecond))
	f.Add("5s", int64(1))
	f.Fuzz(func(t *testing.T, reason string, n int64) {
		spread, ok := SpreadOfShutdown(&quic.ApplicationError{ErrorMessage: reason})
		if ok && (spread < 0 || reason[:len(spreadPrefix)] != spreadPrefix) {
			t.Errorf("%q has the spread %v", reason, spread)
		}
		want := time.Duration(n).Abs()
		if got, ok := SpreadOfShutdown(&quic.ApplicationError{ErrorMessage: ShutdownReasonWithSpread(want)}); !ok || got != want {
			t.Errorf("got %v, %t, want %v", got, ok, want)
		}
	})
}
