package salvage

import (
	"errors"
	"strings"
	"testing"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/lifecycle/backend/local"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

func TestOnlyAShardThatMissedNoChangeReturns(t *testing.T) {
	added := func(tail uint64) catalog.Entry {
		return catalog.Entry{ShardHistory: wire.ShardHistory{{From: 1, To: 2, TimeMicros: 100, Tails: []uint64{tail}}}}
	}
	promoted := catalog.Entry{Mirror: catalog.Mirror{Epoch: 2}}
	for _, c := range []struct {
		name  string
		entry catalog.Entry
		found local.Contents
		want  error
	}{
		{"unchanged", catalog.Entry{}, local.Contents{NewestMicros: 50}, nil},
		{"sealed before the loss", added(7), local.Contents{NewestMicros: 50}, nil},
		{"empty at the addition", added(0), local.Contents{NewestMicros: 150}, nil},
		{"always empty", added(0), local.Contents{}, nil},
		{"lost at the addition", added(0), local.Contents{NewestMicros: 50}, errUnusable},
		{"promoted before the loss", promoted, local.Contents{Role: stream.Role{Epoch: 2}}, nil},
		{"promoted while lost", promoted, local.Contents{Role: stream.Role{Standby: true, Epoch: 1}}, errUnusable},
	} {
		if got := checkCurrent(&c.entry, 0, c.found); !errors.Is(got, c.want) {
			t.Errorf("%s: got %v, want %v", c.name, got, c.want)
		}
	}
}

func TestReplacedBrokerJoinsOnlyIfNothingElseIsLost(t *testing.T) {
	some := names{First: []string{"s"}, Count: 3}
	for _, c := range []struct {
		name     string
		standing Standing
		want     bool
		advice   string
	}{
		{"missing mount", Standing{Peer: "here", Returning: some}, true, "only copy of shards of s and 2 more"},
		{"nothing to return", Standing{Peer: "here"}, false, ""},
		{"stale directory", Standing{Instance: "i", Peer: "here", Stranded: some}, false, "on the directory of instance i instead"},
		{"removed", Standing{Returning: some}, false, "only copy"},
		{"replaced elsewhere", Standing{Peer: "there", Returning: some}, false, "only copy"},
		{"shards on both", Standing{Instance: "i", Peer: "here", Returning: some, Stranded: some}, false, "copy its data directory to /data/removed/i"},
		{"small Raft group", Standing{Peer: "here", Returning: some, Needed: true}, false, "copy this directory"},
	} {
		got, advice := c.standing.Returns("here"), c.standing.Advice("/data")
		if got != c.want || !strings.Contains(advice, c.advice) {
			t.Errorf("%s: got %t and %q, want %t and %q", c.name, got, advice, c.want, c.advice)
		}
	}
}
