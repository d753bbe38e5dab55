package groups

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	"felix.dev/felix/broker/stream"
	"felix.dev/felix/internal/base/codec"
	"felix.dev/felix/internal/format/groupformat"
	"felix.dev/felix/internal/format/shardstate"
)

// newShardView returns the part of a shardView that listing groups needs.
func newShardView(shard *stream.Shard, view shardstate.View, now time.Time) shardView {
	run := newestControlRun(view)
	return shardView{
		controlRun: run, generationStarts: shard.GenerationStarts(),
		now: uint64(now.UnixMilli()), oldest: min(shard.Oldest(), view.Next), tail: view.Next, shared: sharedStore(shard) != nil,
		between: func(from, to uint64) uint64 { return countOutside(shard, run, from, to) },
	}
}

// newestControlRun returns the control records that end with the newest trim. The state does not list earlier ones.
func newestControlRun(view shardstate.View) span {
	trim, _ := view.Get(shardstate.TableShard, shardstate.KeyControlRun)
	return span{view.RewindControl(trim.Version), trim.Version}
}

// countOutside is like shard.Between, but excludes a run of control records.
func countOutside(shard *stream.Shard, run span, from, to uint64) uint64 {
	if from < run.to && from < to {
		first := max(from, min(run.from, to))
		return shard.Between(from, first) + shard.Between(min(run.to, to), to)
	}
	return shard.Between(from, to)
}

// reset empties g, and keeps only the memory of its pages.
func (g *group) reset() {
	pages := g.pages[:cap(g.pages)]
	for i := range pages {
		pages[i].stored, pages[i].digest = nil, nil
	}
	*g = group{pages: pages[:0]}
}

// load replaces g with the named group, and applies the passage of time. It decodes only the summaries of the pages. If
// upgrade is set, a missing group or one in format version 1 continues in version 2. See also shardView.shared.
func (g *group) load(state *shardstate.State, name string, at shardView, upgrade bool) (err error) {
	stored, exists := state.Get(shardstate.TableGroups, name)
	*g = group{pages: g.pages[:0], exists: exists, version: stored.Version, at: at, legacy: !upgrade, dead: deadLetterStore{name: name}}
	switch {
	case !exists:
	case len(stored.Value) == 0:
		err = errCorrupt
	case stored.Value[0] == groupformat.V1:
		dead, _ := state.Get(shardstate.TableDeadLetters, name)
		g.legacy = g.legacy || at.shared
		g.replaced, g.createdShards = true, at.shards
		err = g.decodeV1(encodedV1{stored.Value, dead.Value})
	case stored.Value[0] == groupformat.V2:
		g.legacy, g.dead.state = false, state
		if g.header, err = decodeHeader(stored.Value); err == nil {
			g.storedLost, err = g.lost, g.loadPages(state, name)
		}
	default:
		err = fmt.Errorf("groups: the stored state has version %d, but this release supports %d", stored.Value[0], groupformat.V2)
	}
	if err != nil {
		return storageError(err)
	}
	g.advance()
	return nil
}

func (g *group) loadPages(state *shardstate.State, name string) error {
	for key, stored := range state.Prefix(shardstate.TableGroupAcks, name+"\x00") {
		d := codec.Decoder{Rest: stored.Value}
		s := readSummary(&d)
		if d.Failed || len(key) != len(name)+groupformat.SubkeyLen || groupformat.OffsetOfKey(key)%pageSpan != 0 {
			return errCorrupt
		}
		g.appendPage(page{first: groupformat.OffsetOfKey(key), stored: stored.Value, version: stored.Version, atLoad: s})
		g.pageBytes += shardstate.EntryMemory(len(key), len(stored.Value))
		g.open, g.blocked = g.open+s.open, g.blocked+s.waiting+s.parked
	}
	return nil
}

// command returns the command that turns the group in old into g, or nil if they are equal.
func (g *group) command(old *shardstate.State, name string) *shardstate.Command {
	stored, existed := old.Get(shardstate.TableGroups, name)
	if g.legacy {
		dead, _ := old.Get(shardstate.TableDeadLetters, name)
		next := g.encodeV1()
		if bytes.Equal(next.progress, stored.Value) && bytes.Equal(next.deadLetters, dead.Value) {
			return nil
		}
		return replaceCommand(old, name, next)
	}
	c := patch{name: name, version: stored.Version, clear: g.replaced, growth: uint64(g.dead.growth)}
	if g.exists {
		c.header = g.encode(g.cursor())
		var value []byte
		for i := range g.pages {
			p := &g.pages[i]
			if value = value[:0]; len(p.entries) > 0 {
				value = appendPage(value, p)
			}
			if p.decoded && !bytes.Equal(value, p.stored) {
				c.changes = appendChange(c.changes, shardstate.TableGroupAcks, groupformat.Subkey(groupformat.TagPage, p.first), value)
			}
		}
		c.changes = g.dead.appendChanges(c.changes)
		if !existed {
			c.growth += uint64(shardstate.EntryMemory(len(name), len(c.header)))
		}
	}
	if bytes.Equal(c.header, stored.Value) && len(c.changes) == 0 && (!c.clear || !existed) {
		return nil
	}
	return c.command()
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
		return transact(ctx, shard, s, decide)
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

// transact commits a command to a shared store, and first reserves the command's memory as Shard.Execute does.
func transact(ctx context.Context, shard *stream.Shard, s shardstate.SharedStore, decide func(shardstate.View, time.Time) *shardstate.Command) error {
	var reserved int64
	var refusal error
	defer func() { shard.StateMemory().Done(reserved) }()
	err := s.Transact(ctx, func(view shardstate.View, now time.Time) *shardstate.Command {
		shard.StateMemory().Done(reserved)
		reserved, refusal = 0, nil
		c := decide(view, now)
		if c != nil {
			if reserved, refusal = shard.StateMemory().Admit(*c, view.State); refusal != nil {
				return nil
			}
		}
		return c
	})
	if err == nil && refusal != nil {
		return stream.NoMemory(refusal)
	}
	return err
}
