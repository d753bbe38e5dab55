package pool

import (
	"errors"
	"io"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/quic-go/quic-go"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/base/sleep"
	"felix.dev/felix/internal/transport"
)

// largeWriteBytes is the size from which a write may occupy a slow link for longer than the silence timeout.
const largeWriteBytes = 4 << 10

// usage is the recent use of a connection, from which its monitor decides when to probe.
type usage struct {
	changes                   uint64 // counts the changes to the other fields
	lastWrite, lastLargeWrite time.Time
	lastPublish               time.Time // the last write to a long-lived stream, whose response may take any time
	records                   pauseDetector
	interval                  time.Duration // the probe interval that the broker assigned, or 0
	intervalStream            quic.StreamID // the stream that carried interval
	spread                    time.Duration // the redial spread that the broker assigned with interval
	spreadSince               time.Time
	spreadPhase               float64   // see untilRedialSlot
	resumedAt                 time.Time // when the process last woke from a suspension
}

// activity records a connection's usage, and wakes a sleeping monitor if the usage calls for an earlier probe. The zero
// value is ready to use.
type activity struct {
	mu sync.Mutex
	// All guarded by mu.
	usage
	wake       chan<- struct{}
	sleepUntil time.Time     // zero unless the monitor is asleep
	minPause   time.Duration // the argument for pauseDetector.probeAt
}

func (a *activity) snapshot() usage {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.usage
}

// sleep records that the monitor sleeps until the given time. It signals wake at once if seen is outdated.
func (a *activity) sleep(seen *usage, until time.Time, minPause time.Duration, wake chan<- struct{}) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.wake, a.sleepUntil, a.minPause = wake, until, minPause
	if a.changes != seen.changes {
		a.wakeMonitor()
	}
}

// wakeMonitor ends the monitor's sleep. The caller holds mu.
func (a *activity) wakeMonitor() {
	if !a.sleepUntil.IsZero() {
		a.sleepUntil = time.Time{}
		sleep.Wake(a.wake)
	}
}

// update changes the usage and wakes the monitor.
func (a *activity) update(change func(*usage)) {
	a.mu.Lock()
	defer a.mu.Unlock()
	change(&a.usage)
	a.changes++
	a.wakeMonitor()
}

func (a *activity) recordRead() {
	now := time.Now()
	a.mu.Lock()
	defer a.mu.Unlock()
	a.changes++
	a.records.record(now, max(a.interval, minProbeInterval))
	if a.records.probeAt(a.minPause).Before(a.sleepUntil) {
		a.wakeMonitor()
	}
}

// SetProbeInterval applies an interval and a redial spread that the broker assigned, unless a stream with a higher ID
// has carried others.
func (cn *Conn) SetProbeInterval(m *wire.ProbeInterval, carrier quic.StreamID) {
	d := time.Duration(m.IntervalMS) * time.Millisecond
	cn.activity.update(func(u *usage) {
		if d > 0 && carrier >= u.intervalStream {
			u.interval, u.intervalStream = min(max(d, silenceInterval), maxProbeInterval), carrier
			u.spread = time.Duration(m.RedialSpreadMS) * time.Millisecond
			u.spreadSince, u.spreadPhase = time.Now(), rand.Float64() //nolint:gosec // jitter
		}
	})
}

// ProbeInterval returns the interval that the broker assigned, or 0 if it assigned none.
func (cn *Conn) ProbeInterval() time.Duration { return cn.activity.snapshot().interval }

// Stream is a bidirectional stream whose writes make the monitor check that the broker responds.
type Stream struct {
	transport.Stream
	Conn *Conn
	// LongLived marks a stream for publishes or shard requests. Set it before the stream is shared.
	LongLived bool
}

func (s *Stream) recordWrite(n int) {
	now := time.Now()
	s.Conn.activity.update(func(u *usage) {
		u.lastWrite = now
		if s.LongLived {
			u.lastPublish = now
		}
		if n >= largeWriteBytes {
			u.lastLargeWrite = now
		}
	})
}

func (s *Stream) Write(p []byte) (int, error) {
	s.recordWrite(len(p))
	n, err := s.Stream.Write(p)
	return n, s.Conn.explain(err)
}

// TryWriteAll implements transport.SendStream.
func (s *Stream) TryWriteAll(p []byte) error {
	s.recordWrite(len(p))
	return s.Conn.explain(s.Stream.TryWriteAll(p))
}

func (s *Stream) Read(p []byte) (int, error) {
	n, err := s.Stream.Read(p)
	return n, s.Conn.explain(err)
}

// EventReader returns a reader of an event stream. The monitor probes the broker when its data stops arriving.
func (cn *Conn) EventReader(r io.Reader) io.Reader { return &eventReader{r, cn} }

type eventReader struct {
	stream io.Reader
	conn   *Conn
}

func (r *eventReader) Read(p []byte) (int, error) {
	n, err := r.stream.Read(p)
	if n > 0 {
		r.conn.activity.recordRead()
	}
	return n, r.conn.explain(err)
}

// explain returns the error of the transports' own idle timeout if err results from the monitor's timeout. If the
// monitor found the connection broken in another way, the error's text has that cause instead of the local close.
func (cn *Conn) explain(err error) error {
	if err != nil && cn.timedOut.Load() && errors.As(err, new(*quic.ApplicationError)) {
		return &quic.IdleTimeoutError{}
	}
	if closed, ok := errors.AsType[*quic.ApplicationError](err); ok && !closed.Remote {
		if cause := cn.broken.Load(); cause != nil {
			return &brokenError{cause: *cause, err: err}
		}
	}
	return err
}

type brokenError struct {
	cause error
	err   error
}

func (e *brokenError) Error() string { return "connection lost: " + e.cause.Error() }
func (e *brokenError) Unwrap() error { return e.err }
