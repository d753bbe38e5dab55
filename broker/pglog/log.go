package pglog

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/internal/base/sleep"
)

// Log serves one stream from a database.
type Log struct {
	db        *database
	databases *Databases
	cfg       StreamConfig
	log       *slog.Logger
	wakeup    chan struct{}

	configMu  sync.Mutex                   // serializes Configure with the creation of the shard
	settings  atomic.Pointer[StreamConfig] // current values of the fields that Configure changes
	retainNow chan struct{}

	shard     atomic.Pointer[stream.Shard] // nil until the stream has been opened in the database
	watermark atomic.Pointer[watermark]    // how far the log was served; set before shard; written only by the tailer
	opened    chan struct{}                // closed once shard is set
	lastError atomic.Pointer[streamError]
	id        atomic.Int64 // the stream's ID in the database, or 0 if not yet known
	oldest    atomic.Uint64
	bytes     atomic.Int64
	// recordsEnd is the offset after the newest record. The tailer raises it before it feeds that record.
	recordsEnd atomic.Uint64
	nextRead   atomic.Pointer[tailRead] // the tailer's next read, which has not started

	publisher  publisher
	state      stateStore
	rolledBack bool // whether a detected database rollback is still unresolved; used only by the tailer

	stop       context.CancelFunc
	tailerDone chan struct{} // closed when the tailer exits
	tasks      sync.WaitGroup
	once       sync.Once
}

// streamError is the stream's current error and the time at which the stream began to fail.
type streamError struct {
	err   error
	since time.Time
}

// Open starts serving a stream without waiting for the database. The Log retries until it has opened the stream in the
// database, and its Shard method returns nil until then.
func (d *Databases) Open(cfg StreamConfig) *Log {
	db := d.acquire(cfg.DSNFile)
	ctx, stop := context.WithCancel(context.Background())
	l := &Log{
		db: db, databases: d, cfg: cfg, log: db.log.With(slog.String("stream", cfg.Shard.Name.String())), wakeup: make(chan struct{}, 1),
		opened: make(chan struct{}), stop: stop, tailerDone: make(chan struct{}), retainNow: make(chan struct{}, 1),
	}
	l.settings.Store(&cfg)
	l.oldest.Store(cfg.First)
	l.nextRead.Store(newTailRead())
	l.publisher.l = l
	l.state.l, l.state.transactSlot = l, make(connShare, 1)
	l.lastError.Store(&streamError{errNotConnected, time.Now()})
	db.add(l)
	go func() {
		defer close(l.tailerDone)
		l.runTailer(ctx)
	}()
	l.tasks.Go(func() { l.runRetention(ctx) })
	return l
}

// Shard returns the stream's shard, or nil until the stream has been opened in the database.
func (l *Log) Shard() *stream.Shard { return l.shard.Load() }

// Opened returns a channel that is closed once the shard exists.
func (l *Log) Opened() <-chan struct{} { return l.opened }

// Trouble returns the error that prevents reading new records, and the time at which the stream began to fail. The
// error is nil if the stream is healthy.
func (l *Log) Trouble() (error, time.Time) { //nolint:revive,staticcheck // the error is a status value and does not report a failed call
	if t := l.lastError.Load(); t != nil {
		return redact(t.err), t.since
	}
	return nil, time.Time{}
}

// writeError returns the error that prevents publishing, or nil. A transient read failure does not prevent publishing.
func (l *Log) writeError() error {
	if err := l.db.checkAvailable(); err != nil {
		return err
	}
	if t := l.lastError.Load(); t != nil && isPersistent(t.err) {
		return t.err
	}
	return nil
}

// Bytes returns the payload bytes that the database retains for the stream.
func (l *Log) Bytes() int64 { return l.bytes.Load() }

// setError stores the tailer's latest result, and logs a message only if the result has changed.
func (l *Log) setError(err error) {
	prev := l.lastError.Load()
	switch {
	case err == nil && prev != nil:
		l.lastError.Store(nil)
		l.log.Info("reading stream from the database")
	case err != nil && prev == nil:
		l.lastError.Store(&streamError{err, time.Now()})
		l.log.Warn("failed to read stream from the database", slog.Any("error", err))
	case err != nil && prev.err.Error() != err.Error():
		l.lastError.Store(&streamError{err, prev.since})
		l.log.Warn("failed to read stream from the database", slog.Any("error", err))
	}
}

func (l *Log) wake() { sleep.Wake(l.wakeup) }

// Stop stops the goroutine that reads new records from the database, and waits for it. If the shard has not been
// created by then, it never will be. Records that the shard has already received remain readable.
func (l *Log) Stop() {
	l.stop()
	<-l.tailerDone
}

// isClosing reports whether Stop or Close was called.
func (l *Log) isClosing() bool {
	select {
	case <-l.tailerDone:
		return true
	default:
		return l.publisher.isClosed()
	}
}

// Close completes pending publishes and stops the stream's goroutines. The caller must close the shard first.
func (l *Log) Close() error {
	l.once.Do(func() {
		l.publisher.close()
		l.state.close()
		l.Stop()
		l.tasks.Wait()
		l.db.remove(l)
		l.db.pages.evict(l)
		l.databases.release(l.db)
	})
	return nil
}

// EndAt returns the final offset of a stream that is being deleted. No subscriber on any broker has read beyond that
// offset. The database skips one offset, so that later records belong to the next stream of this name. If the query
// fails or ctx ends first, EndAt returns an offset based on the clock, as a forced recovery does. The local committed
// mark does not limit the stream's end, because the broker may not have reached the database since it started.
func (l *Log) EndAt(ctx context.Context) uint64 {
	end := l.cfg.First
	if s := l.shard.Load(); s != nil {
		end = s.Mark()
	}
	p, err := l.db.borrowPool()
	if err == nil {
		defer p.release()
		var at int64
		if err = p.writeOne(ctx, p.writes, statement{"SELECT felix.end_stream($1)", []any{l.cfg.Stream}, scanRow(&at)}); err == nil {
			return max(end, uint64(at))
		}
	}
	l.log.Warn("failed to read the stream's final offset; a recreated stream will skip ahead", slog.Any("error", err))
	return seglog.ResumeOffset(time.Now(), end)
}
