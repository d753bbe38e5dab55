package stream

import (
	"context"
	"errors"
	"slices"
	"time"

	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/shardstate"
)

const (
	// commandQueueBytes limits the commands that wait on an unreplicated shard.
	commandQueueBytes = 64 << 20
	// commandOverhead approximates the memory of a waiting command beyond its data.
	commandOverhead = 256
)

// StateLog is a Log that also stores the state of a Durable shard.
type StateLog interface {
	// TakeState returns the state that was recovered when the log opened. It is called once.
	TakeState() *shardstate.State
	// CommitState atomically stores changes and appends records. When it returns, they and all
	// records below mark are durable. Nothing was written after an error, unless it wraps
	// ErrOutcomeUnknown or seglog.ErrPoisoned.
	CommitState(state *shardstate.State, changes []shardstate.Change, records []seglog.Record, mark uint64) error
}

// commandQueue holds the commands of an unreplicated shard. queue.mu guards it.
type commandQueue struct {
	waiting []*Publish
	bytes   int
	running bool
	// While preempting is set, the sequencer stops after it has dequeued publishesAhead more publishes.
	wanted bool
	ahead  int
}

func commandBytes(p *Publish) int { return len(p.Command.Data) + commandOverhead }

func (w *sequencer) submit(p *Publish) {
	q := &w.shard.queue
	q.mu.Lock()
	err := q.closed
	switch {
	case err != nil:
	case !w.store.acceptsCommands():
		err = notDurable()
	case w.commands.bytes+commandBytes(p) > commandQueueBytes:
		err = &Error{Code: wire.CodeOverloaded, Retry: wire.RetryAfter, RetryAfter: 50 * time.Millisecond, Message: "too many writes are waiting for the shard; nothing was written"}
	default:
		w.commands.waiting = append(w.commands.waiting, p)
		w.commands.bytes += commandBytes(p)
		if !w.commands.running {
			w.commands.running = true
			w.shard.tasks.Go(w.runCommands)
		}
	}
	q.mu.Unlock()
	if err != nil {
		p.Done(Result{Err: err})
	}
}

// takeCommands returns the next batch, and an error if the shard is closed.
func (w *sequencer) takeCommands() ([]*Publish, error) {
	q := &w.shard.queue
	q.mu.Lock()
	defer q.mu.Unlock()
	c := &w.commands
	n, bytes := 0, 0
	for ; n < len(c.waiting) && bytes < writeGroupBytes; n++ {
		bytes += commandBytes(c.waiting[n])
	}
	taken := c.waiting[:n]
	c.waiting = append([]*Publish(nil), c.waiting[n:]...)
	c.bytes -= bytes
	c.running = n > 0
	return taken, q.closed
}

// runCommands executes one batch at a time. Commands that arrive during a flush share the next one.
func (w *sequencer) runCommands() {
	for {
		commands, err := w.takeCommands()
		if len(commands) == 0 {
			return
		}
		appends := slices.ContainsFunc(commands, func(p *Publish) bool { return p.Command.Appends })
		if err == nil && appends {
			err = w.awaitTurn()
		}
		if err != nil {
			for _, p := range commands {
				p.Done(Result{Err: err})
			}
			continue
		}
		results, finished := make([]Result, len(commands)), make(chan struct{})
		w.writeCommands(commands, appends, results, func(written Result) {
			for i, p := range commands {
				if written.Err != nil { // even a rejection may depend on a command that was not written
					results[i] = written
				}
				p.Done(results[i])
			}
			close(finished)
		})
		if appends {
			w.begin()
		}
		select {
		case <-finished:
			w.store.reclaimTrimmed()
		case <-w.shard.closing:
		}
	}
}

// preempt makes the caller the sequencer after the publishes that are queued now have been written.
func (w *sequencer) awaitTurn() error {
	q := &w.shard.queue
	q.mu.Lock()
	w.commands.wanted, w.commands.ahead = true, len(q.waiting)
	start := w.startLocked() // publishes may be in a commit delay
	q.mu.Unlock()
	if start {
		w.sequence(false)
	}
	err := w.becomeSequencer(context.Background()) // Close ends the wait
	q.mu.Lock()
	w.commands.wanted = false
	q.mu.Unlock()
	return err
}

// writeCommands executes a batch and calls done when it has committed or failed. With appends, the
// caller is the sequencer and no write group is in flight.
func (w *sequencer) writeCommands(commands []*Publish, appends bool, results []Result, done func(Result)) {
	if err := w.shard.refusing(); err != nil {
		done(Result{Err: err})
		return
	}
	c := newWriteGroup()
	c.batch = w.shard.Tables().Begin()
	now := w.executeCommands(c, commands, appends, results)
	if len(c.publishes) == 0 {
		defer c.release()
		done(Result{Err: w.commitChanges(c.batch)})
		return
	}
	now = w.appendTime(now)
	from, place := w.next, w.staging
	w.stage(c, now, w.stageTo)
	clear(c.publishes)
	c.end, c.publishes = w.next, append(c.publishes[:0], &Publish{Done: done})
	if err := w.store.reserve(c.end); err != nil {
		w.unstage(from, place)
		c.fail(err)
		return
	}
	w.store.write(c, from, place)
}

// executeCommands runs commands in c.batch, adds those that append records to c, and returns their time.
func (w *sequencer) executeCommands(c *writeGroup, commands []*Publish, appends bool, results []Result) int64 {
	var in shardstate.Input
	var blocked error
	maxBytes, room := w.shard.maxBytes.Load(), int64(0)
	if appends {
		blocked = w.shard.waitForRoom(time.Time{}, len(commands))
		in.Next, room = w.next, w.room(commands, maxBytes)
	}
	in.TimeMicros = w.shard.Now().UnixMicro()
	for i, p := range commands {
		if blocked != nil && p.Command.Appends {
			results[i].Err = blocked
			continue
		}
		in.Full = p.Room() > room
		if results[i] = runCommand(c.batch, p.Command, in, p); errors.Is(results[i].Err, ErrNoRoom) {
			results[i].Err = NoRoom(maxBytes)
		}
		if p.Records.Count > 0 {
			room -= p.Room()
			in.Next += uint64(p.Records.Count)
			c.publishes = append(c.publishes, p)
		}
	}
	return in.TimeMicros
}

// commitChanges commits a batch that appends no records. Publishes continue meanwhile.
func (w *sequencer) commitChanges(batch *shardstate.Batch) error {
	if len(batch.Changes()) == 0 {
		return nil
	}
	if err := w.store.commitState(batch); err != nil {
		return err
	}
	w.shard.state.current.Store(batch.Finish())
	return nil
}

// becomeSequencer waits until the sequencer is idle and no write is in flight, then sets queue.running for the caller.
func (w *sequencer) becomeSequencer(ctx context.Context) error {
	q := &w.shard.queue
	stop := context.AfterFunc(ctx, w.shard.wakeIdleWaiters)
	defer stop()
	q.mu.Lock()
	defer q.mu.Unlock()
	for {
		switch {
		case q.closed != nil:
			return q.closed
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case !q.running && len(q.inflight) == 0:
			q.running = true
			return nil
		}
		q.idle.Wait()
	}
}
