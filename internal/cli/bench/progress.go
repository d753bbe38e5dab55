package bench

import (
	"fmt"
	"io"
	"os"
	"sync"
	"time"

	"felix.dev/felix/internal/text/term"
)

const (
	progressInterval = 500 * time.Millisecond
	// progressAfter is the minimum duration that a phase must have for a progress line to be shown.
	progressAfter = 2 * time.Second
)

// progress updates a progress line on a terminal. A nil progress prints nothing.
type progress struct {
	out  io.Writer
	stop chan struct{}
	wg   sync.WaitGroup
}

// newProgress returns nil unless f is a terminal.
func newProgress(f *os.File) *progress {
	if !term.IsTerminal(f) {
		return nil
	}
	return &progress{out: f}
}

// startPhase starts the progress line of a phase. count returns the cumulative number of completed records.
func (p *progress) startPhase(name string, d time.Duration, count func() int64) {
	p.endPhase()
	if p == nil || d < progressAfter {
		return
	}
	stop, start, before := make(chan struct{}), time.Now(), count()
	p.stop = stop
	p.wg.Go(func() { p.run(name, d, start, before, count, stop) })
}

func (p *progress) run(name string, d time.Duration, start time.Time, last int64, count func() int64, stop <-chan struct{}) {
	tick := time.NewTicker(progressInterval)
	defer tick.Stop()
	at := start
	for {
		select {
		case <-stop:
			fmt.Fprint(p.out, "\r\033[K")
			return
		case now := <-tick.C:
			n := count()
			rate := float64(n-last) / now.Sub(at).Seconds()
			last, at = n, now
			fmt.Fprintf(p.out, "\r\033[K%s  %4.1f of %v  %s/s", name, now.Sub(start).Seconds(), d, formatSI(rate))
		}
	}
}

func (p *progress) endPhase() {
	if p == nil || p.stop == nil {
		return
	}
	close(p.stop)
	p.wg.Wait()
	p.stop = nil
}

// formatSI formats a number with three significant digits and an SI prefix.
func formatSI(v float64) string {
	for _, unit := range []string{"", "k", "M", "G"} {
		if v < 1000 {
			return fmt.Sprintf("%.3g%s", v, unit)
		}
		v /= 1000
	}
	return fmt.Sprintf("%.3gT", v)
}
