package sim

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"felix.dev/felix/client"
	"felix.dev/felix/internal/base/sleep"
	"felix.dev/felix/internal/testkit/keymodel"
	"felix.dev/felix/internal/testkit/simnet"
	"felix.dev/felix/internal/testkit/ssetest"
	"felix.dev/felix/internal/testkit/wstest"
)

// tableEnv is the part of a run that the tables' goroutines use.
type tableEnv struct {
	tasks     *tasks
	note      func(situation)
	acked     atomic.Int64 // the number of writes in the model
	restoring atomic.Bool  // whether the stream may be missing
}

// liveTable is a client.Table, or a page that builds a table from an EventSource. It stays open until the run ends.
type liveTable struct {
	*tableEnv
	*simnet.Host
	keymodel.Selection

	name           string
	sse, steady    bool          // a steady SSE table never breaks its own connection
	interval, pace time.Duration // pace is the time that it spends on each change
	config         client.Config
	rand           *rand.Rand
	servers        atomic.Pointer[[]*server] // those that it can reach
	offline        atomic.Bool

	// Only the test's goroutine uses these fields.
	floor   tableFloor // nil until the table's first state is checked
	lags    bool       // whether it was opened on a standby, which may lack acknowledged writes
	rewinds bool       // whether the stream was restored or promoted by force since the table last settled

	mu       sync.Mutex
	table    *client.Table
	values   map[string]string // of an SSE table
	synced   bool              // for a Go table, whether it has ever been synced
	openedAt int               // the number of writes that were acknowledged before
	states   []tableState      // not checked yet
	log      []string
	err      error
}

func (t *liveTable) String() string {
	return fmt.Sprintf("%s (SSE %t, keys %q, prefixes %q, interval %v, pace %v, zone %q)", t.name, t.sse, t.Keys, t.Prefixes, t.interval, t.pace, t.config.Zone)
}

// DialContext implements network.Host. The address of a server that was replaced leads to its successor.
func (t *liveTable) DialContext(ctx context.Context, protocol, addr string) (net.Conn, error) {
	servers := *t.servers.Load()
	if !t.sse && !slices.ContainsFunc(servers, func(s *server) bool { return s.Config.Listen == addr }) {
		addr = servers[0].Config.Listen
	}
	conn, err := t.Host.DialContext(ctx, protocol, addr)
	if err == nil && t.offline.Load() {
		return nil, errors.Join(&net.OpError{Op: "dial", Net: protocol, Err: syscall.ENETUNREACH}, conn.Close())
	}
	return conn, err
}

// change runs f under the lock, and then records the table's state. A Go table must also keep its values while it reloads.
func (t *liveTable) change(event string, f func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	f()
	t.log = append(t.log, timestamp()+" "+event)
	if values, synced := t.contentsLocked(); synced || t.synced {
		t.states = append(t.states, tableState{values, int(t.acked.Load()), time.Now()})
	}
}

func (t *liveTable) contents() (values map[string]string, synced bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.contentsLocked()
}

func (t *liveTable) contentsLocked() (values map[string]string, synced bool) {
	if t.table == nil {
		return maps.Clone(t.values), t.synced
	}
	values, synced = map[string]string{}, t.table.Synced()
	for key, value := range t.table.All() {
		values[key] = string(value)
	}
	return values, synced && t.table.Synced()
}

func (t *liveTable) hasValueOf(writes []*keyWrite) bool {
	values, _ := t.contents()
	return slices.ContainsFunc(writes, func(w *keyWrite) bool { return w.value != "" && values[w.key] == w.value })
}

// describe adds the table's recent events to an error. The caller holds mu.
func (t *liveTable) describe(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%v: %w\nits last events are:\n\t%s", t, err, strings.Join(t.log[max(len(t.log)-60, 0):], "\n\t"))
}

// checkHistory requires the first synced state to reflect the writes before the table was opened, and no later one to
// go back.
func (t *liveTable) checkHistory(m *orderModel) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	states := t.states
	if t.states = nil; t.rewinds {
		states = nil
	}
	for _, state := range states {
		if t.floor == nil && t.lags {
			t.floor = tableFloor{}
		} else if t.floor == nil {
			t.floor = m.floorAt(t.openedAt)
		}
		if err := m.advance(t.Selection, t.floor, state); err != nil {
			return t.describe(fmt.Errorf("opened after %d writes, synced at %s: %w", t.openedAt, state.at.UTC().Format("15:04:05.000"), err))
		}
	}
	return t.describe(t.err)
}

func (t *liveTable) checkSettled(m *orderModel) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	values, synced := t.contentsLocked()
	if !synced {
		return t.describe(errors.New("got a table that is not synced, want a synced one"))
	}
	return t.describe(m.checkSettled(t.Selection, values))
}

// markSettled forbids all values that are now outdated.
func (t *liveTable) markSettled(m *orderModel) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.floor, t.rewinds, t.states = m.floorAt(len(m.writes)), false, nil
}

// run follows the stream until ctx ends, or until an error that an application would not expect.
func (t *liveTable) run(ctx context.Context, delay time.Duration) {
	if sleep.For(ctx, delay) != nil {
		return
	}
	t.change("open", func() { t.openedAt, t.values = int(t.acked.Load()), map[string]string{} })
	follow, eventID := t.followTable, ""
	if t.sse {
		follow = func(ctx context.Context) error { return t.followEvents(ctx, &eventID) }
	}
	for ctx.Err() == nil {
		err := follow(ctx)
		expected := keymodel.IsTransient(err) || t.restoring.Load()
		t.change(fmt.Sprint("error: ", err), func() {
			if !expected {
				t.err = fmt.Errorf("got the error %w, want the table to stay open", err)
			}
		})
		if !expected || sleep.For(ctx, retryPause) != nil {
			return
		}
	}
}

func (t *liveTable) anyServer() *server {
	servers := *t.servers.Load()
	return servers[t.rand.IntN(len(servers))]
}

// followTable returns before ctx ends only if the table could not be opened.
func (t *liveTable) followTable(ctx context.Context) error {
	cfg := t.config
	cfg.Addrs, cfg.Network, cfg.Transport = []string{t.anyServer().Config.Listen}, t, client.TransportTCP
	c, err := client.Dial(ctx, cfg)
	if err != nil {
		return errors.Join(client.ErrRetryable, err)
	}
	defer c.Close()
	table, err := c.OpenTable(ctx, clientName(tableStream), client.TableConfig{
		Keys: t.StreamConfig().Keys, Interval: t.interval,
		OnChange: func(change client.TableChange) {
			t.change(fmt.Sprintf("%s=%.6q", change.Key, change.Value), func() {})
			_ = sleep.For(ctx, t.pace) // the table is closed next
		},
	})
	if err != nil {
		return err
	}
	defer table.Close()
	t.change("opened", func() { t.table = table })
	if table.WaitSynced(ctx) == nil {
		t.change("synced", func() { t.synced = true })
	}
	select {
	case <-table.Done():
		t.change("ended", func() { t.err = fmt.Errorf("got the error %w, want the table to stay open", table.Err()) })
		<-ctx.Done()
	case <-ctx.Done():
	}
	return ctx.Err()
}

// followEvents reads one response. Like an EventSource, it knows only the last event ID of the previous one.
func (t *liveTable) followEvents(ctx context.Context, eventID *string) error {
	via := t.anyServer()
	endpoint := via.http
	endpoint.Dial = t.DialContext
	request := wstest.Request{Op: http.MethodGet, Path: t.EventsPath() + "&latest_per_key=true", Headers: map[string]string{"Last-Event-ID": *eventID}}
	if t.interval > 0 {
		request.Path += "&interval=" + t.interval.String()
	}
	limit := -1
	if !t.steady && t.rand.IntN(3) == 0 { // the connection breaks, often within a round
		limit = 1 + t.rand.IntN(8)
	}
	return endpoint.Do(ctx, request, func(body io.Reader) error {
		t.change(fmt.Sprintf("connected to %s from %q", via.Name, *eventID), func() {})
		for events := ssetest.NewReader(body).WithSynced(); limit != 0; limit-- {
			event, err := events.Next()
			if *eventID = cmp.Or(events.LastID(), *eventID); err != nil {
				return fmt.Errorf("%w: %w", client.ErrRetryable, err)
			}
			if err := t.handleEvent(ctx, event); err != nil {
				return err
			}
		}
		return client.ErrRetryable
	})
}

func (t *liveTable) handleEvent(ctx context.Context, event ssetest.Event) error {
	switch event.Type {
	case "reset":
		t.note(sawReset)
		t.change("reset", func() { t.values, t.synced = map[string]string{}, false })
	case "synced":
		t.change("synced", func() { t.synced = true })
	case "":
		var record struct {
			Key, Payload string
			Null         bool
		}
		if err := json.Unmarshal([]byte(event.Data), &record); err != nil {
			return err
		}
		t.change(fmt.Sprintf("%s=%.6q", record.Key, record.Payload), func() {
			if t.values[record.Key] = record.Payload; record.Null {
				delete(t.values, record.Key)
			}
		})
		return sleep.For(ctx, t.pace)
	default:
		t.change(fmt.Sprintf("ignored %s %.200s", event.Type, event.Data), func() {})
	}
	return nil
}
