//go:build kafka && kafkapeers

package kafka

import (
	"context"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/proc"
)

// retriesApp runs clients/spring/Retries.java, whose arguments are NAME=VALUE settings. For each input line
// "TOPIC KEY FAILURES TEXT", it produces a record that fails so many attempts, with an exception that quotes the text.
// It prints the events "KEY failed-ATTEMPT", "KEY handled" and "KEY dead HEADERS HEADER_BYTES".
type retriesApp struct {
	*proc.Process

	t     *testing.T
	input io.Writer
	want  map[string][]string // events by key
}

// retryAttempts is the number of attempts of each topic's listener.
var retryAttempts = map[string]int{"orders": 3, "payments": 25}

func (a *retriesApp) send(topic string, failures int, text string) (key string) {
	key = fmt.Sprint(topic, "-", len(a.want))
	for i := range failures {
		a.want[key] = append(a.want[key], fmt.Sprint("failed-", i+1))
	}
	outcome := "handled"
	if failures == retryAttempts[topic] {
		outcome = "dead"
	}
	a.want[key] = append(a.want[key], outcome)
	_, err := fmt.Fprintln(a.input, topic, key, failures, text)
	testkit.Must(a.t, err)
	return key
}

// sendOrders sends ten records a second, with each possible number of failures.
func (a *retriesApp) sendOrders(count int) {
	for i := range count {
		a.send("orders", i%4, "small")
		time.Sleep(100 * time.Millisecond)
	}
}

// checkEvents returns an error unless each record had each of its attempts and its outcome exactly once.
func (a *retriesApp) checkEvents(context.Context) error {
	got := map[string][]string{}
	for line := range strings.Lines(a.Stdout()) {
		if fields := strings.Fields(line); len(fields) > 1 {
			got[fields[0]] = append(got[fields[0]], fields[1])
		}
	}
	if diff := cmp.Diff(a.want, got); diff != "" {
		return fmt.Errorf("events by key (-want +got):\n%.6000s", diff)
	}
	return nil
}

func (a *retriesApp) deadLetterHeaders(key string) (count, size int) {
	_, event, _ := strings.Cut(a.Stdout(), key+" dead ")
	_, err := fmt.Sscan(event, &count, &size)
	testkit.Must(a.t, err)
	return count, size
}

// TestSpringRetryTopicsAcrossLeaderKills kills and restarts a leader of each partition, and then the group coordinator.
func TestSpringRetryTopicsAcrossLeaderKills(t *testing.T) {
	c := startTestCluster(t)
	api := &admin.Client{BaseURL: "http://" + c.admins[0], Token: c.token}
	stdin, input, err := os.Pipe()
	testkit.Must(t, err)
	defer input.Close()
	app := retriesApp{proc.Runner{Stdin: stdin}.Start(t, "java", append(java("spring", "Retries"), c.javaSettings()...)...), t, input, map[string][]string{}}
	stdin.Close()
	app.sendOrders(4)
	app.send("payments", 1, "small")
	testkit.Retry(t, "the application has started", time.Second, app.checkEvents)

	var large, many string
	for round := range 4 {
		_, _, victim := awaitReplicas(t, api, round%3)
		if round == 3 {
			victim = slices.Index(c.addrs, c.transcript(t).connect().coordinator(0))
		}
		app.sendOrders(10)
		large, many = app.send("orders", 3, strings.Repeat("x", 35_000)), app.send("payments", 25, "small")
		app.sendOrders(10)
		c.brokers[victim].Kill()
		app.sendOrders(30)
		app.send("payments", 0, "small")
		testkit.Retry(t, "every record has its outcome while a broker is down", time.Second, app.checkEvents)
		c.brokers[victim] = serve(t, c.brokers[victim].args...)
	}
	input.Close()
	testkit.Must(t, app.Wait(t))
	testkit.Must(t, app.checkEvents(t.Context()))

	_, size := app.deadLetterHeaders(large)
	count, _ := app.deadLetterHeaders(many)
	if size < 2*35_000 || count < 3*25 {
		t.Errorf("dead letters: got %d header bytes and %d headers, want the payload quoted twice and three headers for each attempt", size, count)
	}
	t.Logf("%d records, %d dead letters, up to %d headers and %d header bytes", len(app.want), strings.Count(app.Stdout(), " dead "), count, size)
}
