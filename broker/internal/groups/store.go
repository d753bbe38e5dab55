package groups

import (
	"bytes"
	"context"
	"errors"
	"time"

	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/shardstate"
)

// encodedGroup is the stored state of a group. It is zero if the group does not exist. The dead letters are separate
// because they rarely change.
type encodedGroup struct{ progress, deadLetters []byte }

func (s encodedGroup) equal(o encodedGroup) bool {
	return bytes.Equal(s.progress, o.progress) && bytes.Equal(s.deadLetters, o.deadLetters)
}

// load decodes the named group from view into g, and expires the claims and delays that have ended by now.
func (g *group) load(shard *stream.Shard, view shardstate.View, name string, now time.Time) (shardView, error) {
	progress, _ := view.Get(shardstate.TableGroups, name)
	dead, _ := view.Get(shardstate.TableDeadLetters, name)
	at := shardView{now: uint64(now.UnixMilli()), oldest: min(shard.Oldest(), view.Next), tail: view.Next, between: shard.Between}
	if err := g.decode(encodedGroup{progress.Value, dead.Value}); err != nil {
		return at, &stream.Error{Code: wire.CodeStorage, Retry: wire.RetryFatal, Message: err.Error()}
	}
	g.advance(at)
	return at, nil
}

// sharedStore returns the state store if several brokers write to it, as for a Postgres stream, and otherwise nil.
func sharedStore(shard *stream.Shard) shardstate.SharedStore {
	s, _ := shard.StateStore().(shardstate.SharedStore)
	return s
}

// update calls decide with the current state and commits the command that it returns, retrying after a conflict. If
// decide returns nil for the local state, update runs it again after a linearizable read, unless staleOK is set.
func update(ctx context.Context, shard *stream.Shard, staleOK bool, decide func(shardstate.View, time.Time) *shardstate.Command) error {
	if s := sharedStore(shard); s != nil {
		return s.Transact(ctx, decide)
	}
	view, err := shard.LocalState()
	for trusted := staleOK; err == nil; trusted = true {
		if c := decide(view, shard.Now()); c != nil {
			if _, err := shard.Execute(ctx, *c); !errors.Is(err, errConflict) {
				return err
			}
		} else if trusted {
			return nil
		}
		view, err = shard.ReadState(ctx)
	}
	return err
}
