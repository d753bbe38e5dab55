package committest

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"testing"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sync/errgroup"

	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

// SharedKey is the state key that WritersOfOneEntityLoseNoUpdate increments.
const SharedKey = "shared"

const writers, updates = 16, 3

// WantConflict fails the test unless err is the given conflict.
func WantConflict(t *testing.T, err error, want client.StateConflictError) {
	t.Helper()
	if got, ok := errors.AsType[*client.StateConflictError](err); !ok || *got != want {
		t.Fatalf("got %v, want %v", err, &want)
	}
}

// Conditions checks each kind of condition, and that a rejected commit writes nothing.
func Conditions(ctx context.Context, t *testing.T, c *client.Client, s client.Stream) {
	t.Helper()
	commit := func(change client.StateChange, conditions ...client.StateCondition) (uint64, error) {
		return c.Commit(ctx, s, client.Commit{Changes: []client.StateChange{change}, Conditions: conditions})
	}
	put, absent := client.StateChange{Key: "a"}, client.StateCondition{Key: "a", Absent: true}
	_, err := commit(put, client.StateCondition{Key: "a"}) // version 0 does not mean absent
	WantConflict(t, err, client.StateConflictError{Key: "a"})
	created, err := commit(put, absent)
	testkit.Must(t, err)
	_, err = commit(put, absent)
	WantConflict(t, err, client.StateConflictError{Key: "a", Exists: true, Version: created})

	unchanged := client.StateCondition{Key: "a", Version: created}
	other, err := commit(client.StateChange{Key: "b"}, unchanged) // only reads a, so its version stays
	testkit.Must(t, err)
	_, err = commit(put, unchanged, client.StateCondition{Key: "b", Version: created})
	WantConflict(t, err, client.StateConflictError{Key: "b", Exists: true, Version: other})

	_, err = commit(client.StateChange{Key: "a", Delete: true}, unchanged)
	testkit.Must(t, err)
	_, err = commit(put, unchanged)
	WantConflict(t, err, client.StateConflictError{Key: "a"})
	recreated, err := commit(put, absent)
	testkit.Must(t, err)
	_, err = commit(put, unchanged)
	WantConflict(t, err, client.StateConflictError{Key: "a", Exists: true, Version: recreated})

	last, err := commit(put)
	testkit.Must(t, err)
	if events := readThrough(ctx, t, c, s, created, last); len(events) != 5 {
		t.Errorf("5 commits succeeded, but the stream has %d events", len(events))
	}
}

// readThrough returns the records from first to last. It subscribes, because a broker can acknowledge a write to a
// Postgres stream before it has read the record from the database.
func readThrough(ctx context.Context, t *testing.T, c *client.Client, s client.Stream, first, last uint64) (events []client.Event) {
	t.Helper()
	sub, err := c.Subscribe(ctx, s, client.SubscribeConfig{Start: client.At(first), Metadata: true})
	testkit.Must(t, err)
	for len(events) == 0 || events[len(events)-1].Offset < last {
		e, err := sub.Next(ctx)
		testkit.Must(t, err)
		events = append(events, e)
	}
	testkit.Must(t, sub.Close())
	return events
}

// increment adds 1 to the decimal value of a state key, unless another commit changes the key first.
func increment(ctx context.Context, c *client.Client, s client.Stream, key string) error {
	v, err := c.State(ctx, s, []byte(key), key)
	if err != nil {
		return err
	}
	n, _ := strconv.Atoi(string(v.Value)) // 0 if the key is absent
	_, err = c.Commit(ctx, s, client.Commit{
		EntityKey:  []byte(key),
		Conditions: []client.StateCondition{v.Unchanged(key)},
		Changes:    []client.StateChange{{Key: key, Value: []byte(strconv.Itoa(n + 1))}},
	})
	return err
}

func wantValue(ctx context.Context, t *testing.T, c *client.Client, s client.Stream, key string, want int) {
	t.Helper()
	if v, err := c.State(ctx, s, []byte(key), key); err != nil || string(v.Value) != strconv.Itoa(want) {
		t.Errorf("%s is %q, want %d: %v", key, v.Value, want, err)
	}
}

// UnrelatedWritersDoNotConflict runs 16 concurrent writers, each of its own key, and permits no conflict.
func UnrelatedWritersDoNotConflict(ctx context.Context, t *testing.T, clients []*client.Client, s client.Stream) {
	t.Helper()
	var group errgroup.Group
	for i := range writers {
		group.Go(func() (err error) {
			for n := 0; n < updates && err == nil; n++ {
				err = increment(ctx, clients[i%len(clients)], s, fmt.Sprint("entity", i))
			}
			return err
		})
	}
	testkit.Must(t, group.Wait())
	for i := range writers {
		wantValue(ctx, t, clients[0], s, fmt.Sprint("entity", i), updates)
	}
}

// WritersOfOneEntityLoseNoUpdate runs 16 concurrent writers of SharedKey, which start again after a conflict.
func WritersOfOneEntityLoseNoUpdate(ctx context.Context, t *testing.T, clients []*client.Client, s client.Stream) {
	t.Helper()
	var group errgroup.Group
	for i := range writers {
		group.Go(func() error {
			for n := 0; n < updates; {
				err := increment(ctx, clients[i%len(clients)], s, SharedKey)
				if err == nil {
					n++
				} else if _, conflict := errors.AsType[*client.StateConflictError](err); !conflict {
					return err
				}
			}
			return nil
		})
	}
	testkit.Must(t, group.Wait())
	wantValue(ctx, t, clients[0], s, SharedKey, writers*updates)
}

// KeysAndHeaders checks the metadata that commits and conditional publishes store. It returns their records.
func KeysAndHeaders(ctx context.Context, t *testing.T, c *client.Client, s client.Stream) []client.Event {
	t.Helper()
	entity, headers := []byte("entity"), []client.Header{{Name: "trace", Value: []byte("1")}, {Name: "trace", Value: []byte("2")}}
	first, err := c.Commit(ctx, s, client.Commit{EntityKey: entity, Event: []byte("plain")})
	testkit.Must(t, err)
	var last uint64
	for _, commit := range []client.Commit{
		{EntityKey: entity, Event: []byte("headers"), Headers: headers},
		{EntityKey: entity, Event: []byte("empty key"), Key: []byte{}},
		{EntityKey: entity, Event: []byte("all"), Key: []byte("k"), Headers: headers, Conditions: []client.StateCondition{{Key: "none", Absent: true}}},
	} {
		last, err = c.Commit(ctx, s, commit)
		testkit.Must(t, err)
	}
	messages := []client.Message{{Payload: []byte("keyed"), Key: []byte("j"), Headers: headers}, {Payload: []byte("unkeyed")}}
	testkit.Must(t, c.PublishMessagesIf(ctx, s, 0, last+1, messages...))
	err = c.PublishMessagesIf(ctx, s, 0, last+1, messages...)
	if mismatch, ok := errors.AsType[*client.OffsetMismatchError](err); !ok || mismatch.Next != last+3 {
		t.Errorf("a repeated conditional publish returned %v", err)
	}
	testkit.Must(t, c.PublishIf(ctx, s, 0, last+3, []byte("payload")))

	events := readThrough(ctx, t, c, s, first, last+3)
	var got []string
	for _, e := range events {
		got = append(got, fmt.Sprintf("%s: %t %q %s", e.Payload, e.Metadata.Keyed, e.Metadata.Key, e.Metadata.Headers))
	}
	want := []string{
		`plain: true "entity" []`, `headers: true "entity" [{trace 1} {trace 2}]`, `empty key: true "" []`, `all: true "k" [{trace 1} {trace 2}]`,
		`keyed: true "j" [{trace 1} {trace 2}]`, `unkeyed: false "" []`, `payload: false "" []`,
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("records (-want +got)\n%s", diff)
	}
	return events
}
