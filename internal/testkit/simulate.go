package testkit

import (
	"context"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"felix.dev/felix/internal/base/cputime"
	"felix.dev/felix/internal/base/iolock"
	"felix.dev/felix/internal/transport/framezip"
)

// frozenClockTimeout is the time for which a simulated clock may stand still before watchClock panics. It is the process's
// CPU time while a simulation can run, and otherwise real time.
const frozenClockTimeout = 3 * time.Minute

func init() { iolock.Simulate() }

// Simulate runs a test in simulated time, in a testing/synctest bubble. The test must use package simnet instead of
// sockets, and cannot call t.Run or t.Parallel. It fails if it leaves a goroutine behind.
func Simulate(t *testing.T, test func(t *testing.T)) {
	t.Helper()
	Must(t, framezip.Prepare()) // create the shared codecs outside the bubble, which would own their channels
	var ticks atomic.Int64
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	go watchClock(ctx, t.Name(), &ticks)
	var skipped bool
	synctest.Test(t, func(t *testing.T) {
		defer func() { skipped = t.Skipped() }()
		done := make(chan struct{})
		t.Cleanup(func() { // registered first, so it runs after the test's own cleanups
			time.Sleep(Timeout) // let pending timeouts expire, because the clock stops when the test ends
			close(done)
		})
		go func() {
			for {
				select {
				case <-time.After(time.Second):
					ticks.Add(1)
				case <-done:
					return
				}
			}
		}()
		test(t)
	})
	if skipped { // synctest passes on only a failure
		t.SkipNow()
	}
}

// Simulated reports whether the caller runs in simulated time, which starts in the year 2000.
func Simulated() bool { return time.Now().Year() < 2020 }

// watchClock panics if the simulated clock stops advancing, and lists the goroutines that block it.
func watchClock(ctx context.Context, test string, ticks *atomic.Int64) {
	last, cpuAtTick := ticks.Load(), cputime.Used()
	for {
		select {
		case <-time.After(frozenClockTimeout):
		case <-ctx.Done():
			return
		}
		if now := ticks.Load(); now != last {
			last, cpuAtTick = now, cputime.Used()
		} else if busy := busyGoroutines(); !starved(busy, cputime.Used()-cpuAtTick) {
			panic(fmt.Sprintf("%s: the simulated clock has stopped. A loop does not wait, or a lock that is held across I/O is not from package iolock.\n\n%s",
				test, strings.Join(busy, "\n\n")))
		}
	}
}

// busyGoroutines returns the stacks of the goroutines that prevent a simulated clock from advancing.
func busyGoroutines() (busy []string) {
	dump := make([]byte, 64<<20)
	for stack := range strings.SplitSeq(string(dump[:runtime.Stack(dump, true)]), "\n\n") {
		if head, _, _ := strings.Cut(stack, "\n"); strings.Contains(head, "bubble") && !strings.Contains(head, "(durable)") {
			busy = append(busy, stack)
		}
	}
	return busy
}

// starved reports whether a clock may be standing still only because the process has received little CPU time.
func starved(busy []string, cpu time.Duration) bool {
	return cpu > 0 && cpu < frozenClockTimeout && slices.ContainsFunc(busy, func(stack string) bool {
		head, _, _ := strings.Cut(stack, "\n")
		return strings.Contains(head, "[runnable")
	})
}
