package kafka

import (
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"felix.dev/felix/broker/internal/service"
)

// The authentication timer pauses while the broker lacks CPU, which is also when a handler runs long.
func TestSlowHandlerKeepsTheDeadlineForAuthentication(t *testing.T) {
	const hangUp = time.Hour
	for name, tt := range map[string]struct {
		anonymous bool
		want      error
		after     time.Duration
	}{"SASL": {false, io.EOF, hangUp}, "anonymous": {true, os.ErrDeadlineExceeded, idleTimeout}} {
		synctest.Test(t, func(t *testing.T) {
			accepted, client := net.Pipe()
			defer time.AfterFunc(hangUp, func() { _ = client.Close() }).Stop()
			c, began := newConn(&Server{svc: &service.Service{Config: service.Config{AuthTimeout: 10 * time.Second}}}, accepted), time.Now()
			defer c.abort()
			if tt.anonymous {
				c.anonymousDeadline = began.Add(idleTimeout)
			}
			c.watchForDisconnect()
			time.Sleep(2 * disconnectCheckDelay)
			c.stopWatching()
			if _, err := c.in.Peek(1); !errors.Is(err, tt.want) || time.Since(began) != tt.after {
				t.Errorf("%s: read after a slow handler: got %v after %v, want %v after %v", name, err, time.Since(began), tt.want, tt.after)
			}
		})
	}
}
