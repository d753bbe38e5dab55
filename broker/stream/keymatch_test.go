package stream

import (
	"slices"
	"testing"
)

func TestRunThatAnotherFeedSharesIsNotRecycled(t *testing.T) {
	s := openShard(t, Config{}, nil)
	fast, slow := subscribeKeys(t, s, 1, latest, "k"), subscribeKeys(t, s, 2, latest, "k*")
	for _, payload := range []string{"1", "2", "3"} {
		publishRecords(t, s, keyedBatch(payload, "k"))
		fast.drain(t)
	}
	if slow.drain(t); !slices.Equal(slow.payloads, []string{"k1", "k2", "k3"}) {
		t.Errorf("the slow subscriber received %q", slow.payloads)
	}
}

func TestMatchThatAnotherSubscriptionReadsIsNotRecycled(t *testing.T) {
	s := openShard(t, Config{}, nil)
	first := subscribeKeys(t, s, 1, latest, "k")
	publishRecords(t, s, keyedBatch("1", "k"))
	late := subscribeKeys(t, s, 2, at(0), "k") // the match does not count it as a reader
	held, _ := late.readFeed(make([]*match, 0, 1), 1<<10)
	first.drain(t)
	publishRecords(t, s, keyedBatch("2", "k"))
	if len(held) != 1 || held[0].base != 0 {
		t.Error("the match was reused while a subscription held it")
	}
}

func TestBatchWithMoreMatchesThanOverlappingLookups(t *testing.T) {
	s := openShard(t, Config{}, nil)
	subs := []*keyClient{subscribeKeys(t, s, 1, latest, "a1", "b1"), subscribeKeys(t, s, 2, latest, "a*", "b*"), subscribeKeys(t, s, 3, latest, "a1", "b*")}
	keys := slices.Repeat([]string{"a1", "b1"}, 3*maxLookups)
	publishRecords(t, s, keyedBatch("", keys...))
	for i, c := range subs {
		if c.drain(t); !slices.Equal(c.payloads, keys) {
			t.Errorf("subscriber %d received %q", i, c.payloads)
		}
	}
}
