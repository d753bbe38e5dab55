package term

import (
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/schollz/progressbar/v3"
)

// progressDelay is how long an operation runs before its progress line appears.
const progressDelay = time.Second

// Progress is a progress line on a terminal. It appears after progressDelay and is removed by Done.
type Progress struct {
	mu  sync.Mutex
	bar *progressbar.ProgressBar // nil after Done or without a terminal
	out *delayedWriter
	log func(n int) // prints progress lines instead of the bar if there is no terminal; may be nil
}

// delayedWriter discards writes before a given time. The bar can then run from the start, which keeps its rate
// accurate, and become visible later.
type delayedWriter struct {
	w       io.Writer
	from    time.Time
	now     func() time.Time
	written bool
}

func (l *delayedWriter) Write(p []byte) (int, error) {
	if l.now().Before(l.from) {
		return len(p), nil
	}
	l.written = true
	return l.w.Write(p)
}

// NewProgress returns a progress line for total records (-1 if unknown). It prints nothing unless w is a terminal.
func NewProgress(w io.Writer, label string, total int64) *Progress {
	if !IsTerminal(w) {
		return &Progress{}
	}
	return newProgress(&delayedWriter{w: w, from: time.Now().Add(progressDelay), now: time.Now}, label, total)
}

// NewLoggedProgress is like NewProgress, but prints a line every 10 s if w is not a terminal, for unattended commands.
func NewLoggedProgress(w io.Writer, label string) *Progress {
	if IsTerminal(w) {
		return NewProgress(w, label, -1)
	}
	done, last := 0, time.Now()
	return &Progress{log: func(n int) {
		if done += n; time.Since(last) >= 10*time.Second {
			last = time.Now()
			// A failure to print progress must not fail the operation.
			_, _ = fmt.Fprintf(w, "%s: %s so far\n", label, Plural(done, "record"))
		}
	}}
}

func newProgress(out *delayedWriter, label string, total int64) *Progress {
	return &Progress{out: out, bar: progressbar.NewOptions64(total,
		progressbar.OptionSetWriter(out), progressbar.OptionSetDescription(label), progressbar.OptionShowIts(),
		progressbar.OptionShowCount(), progressbar.OptionSetItsString("records"), progressbar.OptionThrottle(100*time.Millisecond),
		progressbar.OptionSetWidth(20), progressbar.OptionUseANSICodes(true), progressbar.OptionSetElapsedTime(false))}
}

// Add advances the progress by n records.
func (p *Progress) Add(n int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.log != nil {
		p.log(n)
	}
	if p.bar != nil {
		_ = p.bar.Add(n) // Add fails only if the count exceeds the total, which may be an estimate
	}
}

// Suspend removes the line and calls write, which may print complete lines. The line returns when the progress advances.
func (p *Progress) Suspend(write func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.bar != nil && p.out.written {
		_ = p.bar.Clear() // a write error on the terminal cannot be reported
	}
	write()
}

// Done removes the line and stops further output.
func (p *Progress) Done() {
	p.Suspend(func() { p.bar, p.log = nil, nil })
}
