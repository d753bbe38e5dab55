package postgres

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"felix.dev/felix/broker"
	"felix.dev/felix/client"
)

// BenchmarkPostgres measures the PostgreSQL figures of docs/benchmarks.md. Each case applies its load for a fixed time,
// so run it with -benchtime 1x.
func BenchmarkPostgres(b *testing.B) {
	s := ownServer(b) // with fsync
	run := func(name string, measure func(*testing.B, *database)) {
		b.Run(name, func(b *testing.B) {
			measure(b, newDatabaseOf(b, s, true))
			b.ReportMetric(0, "ns/op")
		})
	}
	for _, writers := range []int{1, 32} {
		run(fmt.Sprintf("append/via=SQL/writers=%d", writers), func(b *testing.B, d *database) {
			b.ReportMetric(rate(b, writers, bySQL(b, d, writers)), "appends/s")
		})
		run(fmt.Sprintf("append/via=QUIC/writers=%d", writers), func(b *testing.B, d *database) {
			b.ReportMetric(rate(b, writers, byQUIC(b, d)), "appends/s")
		})
	}
	for _, listen := range []bool{true, false} {
		run(fmt.Sprintf("delivery/listen=%t", listen), func(b *testing.B, d *database) {
			p50, p99 := latency(b, d, listen)
			b.ReportMetric(milliseconds(p50), "p50-ms")
			b.ReportMetric(milliseconds(p99), "p99-ms")
		})
	}
	for _, subscriptions := range []int{1, 1000} {
		run(fmt.Sprintf("databaseCPU/subscriptions=%d", subscriptions), func(b *testing.B, d *database) {
			b.ReportMetric(milliseconds(databaseCPU(b, d, s.PID(), subscriptions)), "cpu-ms")
		})
	}
}

func milliseconds(d time.Duration) float64 { return d.Seconds() * 1000 }

const measured = 5 * time.Second

// rate returns the appends per second of concurrent writers.
func rate(t testing.TB, writers int, appendOne func(context.Context, int) error) float64 {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), measured)
	defer cancel()
	var wg sync.WaitGroup
	counts := make([]int, writers)
	for w := range writers {
		wg.Go(func() {
			for ctx.Err() == nil {
				if err := appendOne(context.WithoutCancel(ctx), w); err != nil {
					t.Error(err)
					return
				}
				counts[w]++
			}
		})
	}
	wg.Wait()
	n := 0
	for _, c := range counts {
		n += c
	}
	return float64(n) / measured.Seconds()
}

func bySQL(t testing.TB, d *database, writers int) func(context.Context, int) error {
	t.Helper()
	exec(t, d.connect(), "SELECT felix.create_stream('orders')")
	conns := make([]*pgx.Conn, writers)
	for i := range conns {
		conns[i] = d.connect()
	}
	return func(ctx context.Context, w int) error {
		_, err := conns[w].Exec(ctx, "SELECT felix.append($1, $2)", orders, make([]byte, 256))
		return err
	}
}

func byQUIC(t testing.TB, d *database) func(context.Context, int) error {
	t.Helper()
	b := startBroker(t)
	b.create(d)
	return func(ctx context.Context, _ int) error {
		_, err := b.client.Publish(ctx, ordersStream, client.Message{Payload: make([]byte, 256)})
		return err
	}
}

// latency measures the time from COMMIT to delivery.
func latency(t testing.TB, d *database, listen bool) (p50, p99 time.Duration) {
	t.Helper()
	n, pause := 1000, 2*time.Millisecond
	if !listen {
		n, pause = 100, 100*time.Millisecond // out of phase with the poll interval
	}
	b := startBroker(t, func(c *broker.Config) {
		c.Streams.PollInterval, c.Postgres.NoListen = broker.Duration(5*time.Second), !listen
	})
	b.create(d)
	if listen {
		b.awaitListening()
	}
	sub := b.subscribe(client.Earliest())
	c := d.connect()
	var mu sync.Mutex
	at := make([]time.Time, n)
	go func() {
		for i := range n {
			if _, err := c.Exec(t.Context(), "SELECT felix.append($1, $2)", orders, []byte(strconv.Itoa(i))); err != nil {
				return
			}
			mu.Lock()
			at[i] = time.Now()
			mu.Unlock()
			time.Sleep(pause)
		}
	}()
	all := make([]time.Duration, 0, n)
	for i := range n {
		if _, err := sub.Next(bounded(t)); err != nil {
			t.Fatal(err)
		}
		received := time.Now()
		mu.Lock()
		sent := at[i]
		mu.Unlock()
		if !sent.IsZero() { // otherwise it was delivered before COMMIT returned
			all = append(all, received.Sub(sent))
		} else {
			all = append(all, 0)
		}
	}
	slices.Sort(all)
	return all[len(all)/2], all[len(all)*99/100]
}

// databaseCPU returns the CPU time of all server processes over twenty seconds, during which a thousand records are
// appended and delivered to many subscribers.
func databaseCPU(t testing.TB, d *database, pid, readers int) time.Duration {
	t.Helper()
	b := startBroker(t, polls(5*time.Second))
	b.create(d)
	b.awaitListening()
	subs := make([]*client.Subscription, readers)
	for i := range subs {
		subs[i] = b.subscribe(client.Earliest())
	}
	var wg sync.WaitGroup
	const records = 1000
	for _, sub := range subs {
		wg.Go(func() {
			for range records {
				if _, err := sub.Next(t.Context()); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	c := d.connect()
	before := groupCPU(t, pid)
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for i := range records {
		exec(t, c, "SELECT felix.append($1, $2)", orders, fmt.Append(nil, i))
		<-tick.C
	}
	wg.Wait()
	return groupCPU(t, pid) - before
}

// groupCPU returns the CPU time of a process and its children, including those that have exited.
func groupCPU(t testing.TB, pid int) (sum time.Duration) {
	t.Helper()
	entries, err := os.ReadDir("/proc")
	if err != nil {
		t.Skip("no /proc")
	}
	for _, e := range entries {
		stat, err := os.ReadFile("/proc/" + e.Name() + "/stat")
		if err != nil {
			continue
		}
		_, rest, ok := strings.Cut(string(stat), ") ")
		fields := strings.Fields(rest)
		own := e.Name() == strconv.Itoa(pid)
		if !ok || len(fields) < 15 || !own && fields[1] != strconv.Itoa(pid) {
			continue
		}
		sched, err := os.ReadFile("/proc/" + e.Name() + "/schedstat") // exact, whereas stat counts ticks
		if err != nil {
			continue
		}
		ran, _, _ := strings.Cut(string(sched), " ")
		n, err := strconv.ParseInt(ran, 10, 64)
		if err != nil {
			t.Fatal(err)
		}
		sum += time.Duration(n)
		if !own {
			continue
		}
		for _, ticks := range fields[13:15] { // time of exited children
			n, _ := strconv.Atoi(ticks)
			sum += time.Duration(n) * 10 * time.Millisecond
		}
	}
	return sum
}
