package pglog

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"

	"felix.dev/felix/internal/base/reload"
	"felix.dev/felix/internal/base/sleep"
)

// database is the connection pool, health state and page cache that all streams with one DSN file share.
type database struct {
	cfg     Config
	dsnFile string
	log     *slog.Logger
	refs    int // guarded by Databases.mu

	pool           atomic.Pointer[pool]
	lastError      atomic.Pointer[errorBox] // set while the database is unusable
	reloadErr      atomic.Pointer[errorBox] // set while the DSN file is unusable and the previous pool stays in use
	listenErr      atomic.Pointer[errorBox] // set while the listener is not connected
	readOnlyErr    atomic.Pointer[errorBox] // set when a publish finds the server read-only, until it is writable
	rowSecurityErr atomic.Pointer[errorBox] // set while a row-level security policy may hide rows

	mu   sync.Mutex // guards logs
	logs map[*Log]struct{}

	pages       *pageCache
	checkNow    chan struct{} // requests an immediate health check
	poolChanged chan struct{} // signals the listener that the pool or its connections were replaced
	stop        context.CancelFunc
	tasks       sync.WaitGroup
}

// errorBox wraps an error so that it can be stored in an atomic.Pointer.
type errorBox struct{ err error }

func newDatabase(cfg Config, file string) *database {
	ctx, stop := context.WithCancel(context.Background())
	d := &database{
		cfg: cfg, dsnFile: file, log: cfg.Log.With(slog.String("dsn_file", file)), logs: make(map[*Log]struct{}),
		pages: newPageCache(cfg.CacheBytes), checkNow: make(chan struct{}, 1), poolChanged: make(chan struct{}, 1), stop: stop,
	}
	d.lastError.Store(&errorBox{errNotConnected})
	d.tasks.Go(func() { d.run(ctx) })
	d.tasks.Go(func() { d.refreshStates(ctx) })
	if !cfg.NoListen {
		d.tasks.Go(func() { d.listen(ctx) })
	}
	return d
}

// run checks the database until ctx ends: at each poll interval, with backoff after a failure, and on request.
func (d *database) run(ctx context.Context) {
	r := newBackoff(d.cfg.PollInterval)
	files := newSourceReloader(d.dsnFile, func(src dsnSource) (*pool, error) { return d.switchPool(ctx, src) })
	for {
		err := d.check(ctx, files)
		if ctx.Err() != nil {
			return
		}
		d.setError(&d.lastError, err, "database is unavailable", "database is available again")
		wait := jittered(d.cfg.PollInterval, d.cfg.Jitter)
		if err != nil {
			d.cfg.Metrics.Errors.Inc()
			wait = r.NextBackOff()
		} else {
			r.Reset()
		}
		if sleep.UntilWoken(ctx, wait, d.checkNow) != nil {
			return
		}
	}
}

// setError stores err in slot, and logs a message only if the error has changed. When an error clears, setError wakes
// the tailer goroutine of every stream.
func (d *database) setError(slot *atomic.Pointer[errorBox], err error, failedMsg, recoveredMsg string) {
	prev := slot.Load()
	switch {
	case err == nil && prev != nil:
		slot.Store(nil)
		d.log.Info(recoveredMsg)
		d.wakeAll()
	case err != nil && (prev == nil || prev.err.Error() != err.Error()):
		slot.Store(&errorBox{err})
		d.log.Warn(failedMsg, slog.Any("error", err))
	}
}

// check reloads the DSN file and verifies that the database is usable.
func (d *database) check(ctx context.Context, files *reload.Value[*pool]) error {
	err := files.Reload()
	current := d.pool.Load()
	if current == nil {
		return err
	}
	// An unusable DSN file is only a warning, because the pool from the previous file may still work.
	d.setError(&d.reloadErr, err, "failed to reload the DSN file, using the previous connection string", "DSN file is usable again")
	filtered, err := current.check(ctx)
	if err != nil {
		return explainPooler(err)
	}
	d.setError(&d.rowSecurityErr, filtered.warning(), "row-level security applies to the broker's role", "row-level security no longer hides rows")
	return d.checkWritable(ctx, current)
}

// switchPool creates a pool for src and installs it. An existing pool is replaced only if the new pool passes a health
// check.
func (d *database) switchPool(ctx context.Context, src dsnSource) (*pool, error) {
	next, err := d.cfg.newPool(src, d.log, func() { sleep.Wake(d.poolChanged) })
	if err != nil {
		return nil, err
	}
	current := d.pool.Load()
	if current != nil {
		if _, err := next.check(ctx); err != nil {
			next.Close()
			return nil, err
		}
		d.log.Info("DSN file changed, using the new connection string")
	}
	d.pool.Store(next)
	if current != nil {
		d.tasks.Go(current.retire)
		sleep.Wake(d.poolChanged)
	}
	return next, nil
}

// checkAvailable returns an error if the database is unusable.
func (d *database) checkAvailable() error {
	if t := d.lastError.Load(); t != nil {
		return fmt.Errorf("%w: %w", errUnavailable, t.err)
	}
	return nil
}

// borrowPool returns the current pool, or an error if the database is unusable. The pool stays open until the caller
// releases it, even if the DSN file changes.
func (d *database) borrowPool() (*pool, error) {
	if err := d.checkAvailable(); err != nil {
		return nil, err
	}
	for {
		if p := d.pool.Load(); p.borrowers.TryRLock() { // fails only for a pool that has been replaced
			return p, nil
		}
	}
}

// reportFailure counts a failed operation and requests an immediate health check.
func (d *database) reportFailure() {
	d.cfg.Metrics.Errors.Inc()
	sleep.Wake(d.checkNow)
}

func (d *database) wakeAll() {
	d.mu.Lock()
	defer d.mu.Unlock()
	for l := range d.logs {
		l.wake()
	}
}

// wakeStream wakes the tailer of each Log that serves the stream. id is the stream's row ID in the database.
func (d *database) wakeStream(id int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for l := range d.logs {
		if l.id.Load() == id {
			l.wake()
		}
	}
}

func (d *database) add(l *Log) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.logs[l] = struct{}{}
}

func (d *database) remove(l *Log) {
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.logs, l)
}

// describeProblems returns the database's current problems as text, or "" if there are none.
func (d *database) describeProblems() string {
	if t := d.lastError.Load(); t != nil {
		return redact(t.err).Error()
	}
	if t := d.reloadErr.Load(); t != nil {
		return "the updated DSN file is unusable, using the previous connection string: " + redact(t.err).Error()
	}
	var notes []string
	if d.pool.Load().overdue.Load() > 0 {
		notes = append(notes, "a commit has not finished, as when a synchronous standby is down; publishes are rejected until it does")
	}
	if d.readOnlyErr.Load() != nil {
		notes = append(notes, "the database is read-only, publishes are rejected until its address leads to a primary")
	}
	if t := d.rowSecurityErr.Load(); t != nil {
		notes = append(notes, t.err.Error())
	}
	if t := d.listenErr.Load(); t != nil {
		notes = append(notes, "database notifications are unavailable, polling every "+d.cfg.PollInterval.String()+": "+redact(t.err).Error())
	}
	return strings.Join(notes, "; ")
}

func (d *database) close() {
	d.stop()
	d.tasks.Wait()
	if p := d.pool.Load(); p != nil {
		p.Close()
	}
}
