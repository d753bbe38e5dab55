package catalog

import (
	"encoding/json"
	"errors"
	"fmt"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// roundTrip returns a result as the proposer would decode it.
func roundTrip(t *testing.T, r Result) Result {
	t.Helper()
	data, err := json.Marshal(r)
	if err != nil {
		t.Fatal(err)
	}
	var out Result
	if err := json.Unmarshal(data, &out); err != nil {
		t.Fatalf("%v\n%s", err, data)
	}
	return out
}

func TestResultRoundTrip(t *testing.T) {
	c := bootstrapCluster(t, 2)
	e := c.create("s", Quorum, inGroup(1), inGroup(2))
	got := roundTrip(t, Result{Changed: true, Created: true, Entry: &e})
	if diff := cmp.Diff(Result{Changed: true, Created: true, Entry: &e}, got, cmp.AllowUnexported(Entry{})); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	for reason, is := range errorsByReason {
		err := fmt.Errorf("catalog: do something: %w", is)
		got := roundTrip(t, Result{Err: err})
		if !errors.Is(got.Err, is) || got.Err.Error() != err.Error() {
			t.Errorf("%s: got %v", reason, got.Err)
		}
		for other, not := range errorsByReason {
			if other != reason && errors.Is(got.Err, not) {
				t.Errorf("%s is also %s", reason, other)
			}
		}
	}
}

func TestTypedErrorsRoundTrip(t *testing.T) {
	c := bootstrapCluster(t, 1)
	c.create("s", Durable, ownedBy(1))
	for _, cmd := range []Command{
		RemoveBroker{Node: "n1"},
		RegisterBroker{Broker: Broker{NodeID: "?"}},
		SetDraining{Node: "n9"},
		CreateStream{Spec: StreamSpec{Name: name("x"), Shards: 999}},
		SetSettings{Settings: Settings{Groups: 5}},
	} {
		want := c.try(cmd).Err
		got := roundTrip(t, Result{Err: want}).Err
		if got == nil || got.Error() != want.Error() {
			t.Errorf("%T: got %v, want %v", cmd, got, want)
		}
		if fmt.Sprintf("%T", got) != fmt.Sprintf("%T", want) && fmt.Sprintf("%T", got) != "*catalog.remoteError" {
			t.Errorf("%T: got a %T, want a %T", cmd, got, want)
		}
	}
	if err := roundTrip(t, c.try(RemoveBroker{Node: "n1"})).Err; !errors.As(err, new(*HoldsError)) {
		t.Errorf("got %v", err)
	}
	var r Result
	if err := json.Unmarshal([]byte(`{"entry":{"shards":0}}`), &r); err == nil {
		t.Error("an entry that is none was read")
	}
}
