package pglog

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"

	"felix.dev/felix/internal/reload"
)

// database is the connection pool, health state and page cache that all streams with one DSN file share.
type database struct {
	cfg   Config
	file  string
	log   *slog.Logger
	users int // guarded by Databases.mu

	pool      atomic.Pointer[pool]
	lastError atomic.Pointer[lastError] // set while the database is unusable
	rotated   atomic.Pointer[lastError] // set while the DSN file is unusable and the previous pool stays in use
	deaf      atomic.Pointer[lastError] // set while the listener is not connected
	readOnly  atomic.Pointer[lastError] // set from a publish to a read-only server until the server is writable
	filtered  atomic.Pointer[lastError] // set while a row-level security policy may hide rows
	looked    atomic.Bool

	mu   sync.Mutex // guards logs
	logs map[*Log]struct{}

	pages *cache
	kick  chan struct{} // requests an immediate health check
	ear   chan struct{} // signals the listener that the pool was replaced
	stop  context.CancelFunc
	tasks sync.WaitGroup
}

// lastError holds an error until its cause is resolved.
type lastError struct{ err error }

func newDatabase(cfg Config, file string) *database {
	ctx, stop := context.WithCancel(context.Background())
	d := &database{
		cfg: cfg, file: file, log: cfg.Log.With(slog.String("dsn_file", file)), logs: make(map[*Log]struct{}),
		pages: newCache(cfg.CacheBytes), kick: make(chan struct{}, 1), ear: make(chan struct{}, 1), stop: stop,
	}
	d.lastError.Store(&lastError{errNotYet})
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
	files := newSourceReloader(d.file, func(src source) (*pool, error) { return d.change(ctx, src) })
	for {
		err := d.look(ctx, files)
		if ctx.Err() != nil {
			return
		}
		d.remember(&d.lastError, err, "database is unavailable", "database is available again")
		d.looked.Store(true)
		wait := jittered(d.cfg.PollInterval, d.cfg.Jitter)
		if err != nil {
			d.cfg.Metrics.Errors.Inc()
			wait = r.NextBackOff()
		} else {
			r.Reset()
		}
		if sleep(ctx, wait, d.kick) {
			return
		}
	}
}

// setError stores err in slot and logs only changes. When an error clears, it wakes all tailers.
func (d *database) remember(at *atomic.Pointer[lastError], err error, bad, good string) {
	was := at.Load()
	switch {
	case err == nil && was != nil:
		at.Store(nil)
		d.log.Info(good)
		d.wakeAll()
	case err != nil && (was == nil || was.err.Error() != err.Error()):
		at.Store(&lastError{err})
		d.log.Warn(bad, slog.Any("error", err))
	}
}

// check reloads the DSN file and verifies that the database is usable.
func (d *database) look(ctx context.Context, files *reload.Value[*pool]) error {
	err := files.Reload()
	have := d.pool.Load()
	if have == nil {
		return err
	}
	// The previous pool may still work even if the current file does not.
	d.remember(&d.rotated, err, "failed to reload the DSN file, using the previous connection string", "DSN file is usable again")
	filtered, err := have.check(ctx)
	if err != nil {
		return explainPooler(err)
	}
	d.remember(&d.filtered, filtered.warning(), "row-level security applies to the broker's role", "row-level security no longer hides rows")
	return d.checkWritable(ctx, have)
}

// switchPool creates a pool for src and installs it. It replaces an existing pool only if the new one passes a check.
func (d *database) change(ctx context.Context, src source) (*pool, error) {
	next, err := d.cfg.newPool(src)
	if err != nil {
		return nil, err
	}
	have := d.pool.Load()
	if have != nil {
		if _, err := next.check(ctx); err != nil {
			next.Close()
			return nil, err
		}
		d.log.Info("DSN file changed, using the new connection string")
	}
	d.pool.Store(next)
	if have != nil {
		d.tasks.Go(have.Close) // Close waits for connections in use
		wake(d.ear)
	}
	return next, nil
}

// ready returns the pool, or an error if the database is unusable.
func (d *database) ready() (*pool, error) {
	if t := d.lastError.Load(); t != nil {
		return nil, fmt.Errorf("%w: %w", errUnreached, t.err)
	}
	return d.pool.Load(), nil
}

// reportFailure counts a failed operation and requests an immediate health check.
func (d *database) suspect() {
	d.cfg.Metrics.Errors.Inc()
	wake(d.kick)
}

// wakeAll wakes the tailers of all streams.
func (d *database) wakeAll() {
	d.mu.Lock()
	defer d.mu.Unlock()
	for l := range d.logs {
		l.wake()
	}
}

// wakeStream wakes the tailers of the stream with the given database ID.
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

// note describes the database's current problems, or returns "" if there are none.
func (d *database) note() string {
	if t := d.lastError.Load(); t != nil {
		return t.err.Error()
	}
	if t := d.rotated.Load(); t != nil {
		return "the updated DSN file is unusable, using the previous connection string: " + t.err.Error()
	}
	var notes []string
	if d.readOnly.Load() != nil {
		notes = append(notes, "the database is read-only, publishes are rejected until its address leads to a primary")
	}
	if t := d.filtered.Load(); t != nil {
		notes = append(notes, t.err.Error())
	}
	if t := d.deaf.Load(); t != nil {
		notes = append(notes, "database notifications are unavailable, polling every "+d.cfg.PollInterval.String()+": "+t.err.Error())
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

// wake signals a channel of capacity 1 without blocking.
func wake(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
