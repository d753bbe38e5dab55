package catalog

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"sync/atomic"
	"time"

	"felix.dev/felix/broker/internal/base/capability"
	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/internal/base/background"
	"felix.dev/felix/internal/base/iolock"
)

// DefaultMaxStreams is the default limit on the number of streams in a catalog.
const DefaultMaxStreams = 10_000

const (
	defaultMaxTombstones = 10_000
	defaultReserveBlock  = 1 << 24
)

// Config configures a Catalog. Exactly one of Path and InMemory must be set. All other fields are optional.
type Config struct {
	// Path is the catalog file. Its directory must exist.
	Path string
	// InMemory keeps the catalog only in memory, for a broker without storage. Such a broker loses its streams when it
	// stops. Offsets then start at the current time in nanoseconds, so that a cursor from before a restart is rejected
	// as too old.
	InMemory bool
	// FS is the file system. It defaults to vfs.OS.
	FS vfs.FS
	// MustExist makes Open return ErrMissing for a missing file, instead of an empty catalog. Set it if there
	// is stream data on disk.
	MustExist bool
	// MaxStreams limits the streams and caches. Further creations fail with ErrLimit. Defaults to DefaultMaxStreams.
	MaxStreams int
	// MaxGraves is the number of tombstones to retain before the oldest is evicted. It defaults to 10000.
	MaxGraves int
	// ReserveBlock is the number of offsets that one write reserves for a Memory shard. It defaults to 2^24.
	ReserveBlock uint64
	// Now returns the current time. It defaults to time.Now.
	Now func() time.Time
	// Random is the source of incarnation ids. It defaults to crypto/rand.
	Random io.Reader
	// Log receives a warning if Open finds a torn write. If nil, nothing is logged.
	Log *slog.Logger
	// Background receives the failures of background work. It may be nil.
	Background *background.Tracker
}

// Validate returns an error that lists every invalid field.
func (c Config) Validate() error {
	var errs []error
	if (c.Path == "") != c.InMemory {
		errs = append(errs, errors.New("catalog: exactly one of Path and InMemory must be set"))
	}
	if c.MaxStreams < 0 || c.MaxGraves < 0 {
		errs = append(errs, errors.New("catalog: MaxStreams and MaxGraves must not be negative"))
	}
	return errors.Join(errs...)
}

func (c Config) withDefaults() Config {
	if c.FS == nil {
		c.FS = vfs.OS
	}
	c.MaxStreams = cmp.Or(c.MaxStreams, DefaultMaxStreams)
	c.MaxGraves = cmp.Or(c.MaxGraves, defaultMaxTombstones)
	c.ReserveBlock = cmp.Or(c.ReserveBlock, defaultReserveBlock)
	if c.Now == nil {
		c.Now = time.Now
	}
	if c.Log == nil {
		c.Log = slog.New(slog.DiscardHandler)
	}
	if c.Random == nil {
		c.Random = rand.Reader
	}
	return c
}

func (c Config) limits() Settings {
	return Settings{MaxStreams: c.MaxStreams, MaxGraves: c.MaxGraves, ReserveBlock: c.ReserveBlock}
}

// Catalog is the file-backed catalog of a standalone broker.
type Catalog struct {
	cfg Config

	current atomic.Pointer[State] // the state visible to readers; always durable

	mu               iolock.Mutex             // serializes changes; held while the file is written
	requestedOffsets map[string]*reservations // highest offsets passed to Reserve, by incarnation; guarded by mu
	reservedAll      bool                     // whether Reserve has covered all Memory streams since Open; guarded by mu
	journal          journal                  // write position in the file's journal; guarded by mu
	finalized        capability.Version       // format version set by Finalize, or 0; guarded by mu
}

// Open reads the catalog file. It writes nothing, so it succeeds on a full disk.
func Open(cfg Config) (*Catalog, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	cfg = cfg.withDefaults()
	c := &Catalog{cfg: cfg, requestedOffsets: make(map[string]*reservations)}
	if cfg.InMemory {
		st := New()
		st.floor = uint64(max(cfg.Now().UnixNano(), 0))
		c.current.Store(st)
		return c, nil
	}
	st, j, err := readFile(cfg.FS, cfg.Path)
	switch {
	case errors.Is(err, fs.ErrNotExist) && !cfg.MustExist:
		st = New()
	case errors.Is(err, fs.ErrNotExist):
		return nil, fmt.Errorf("catalog: %s: %w, but stream data exists: restore the file from a backup", cfg.Path, ErrMissing)
	case err != nil:
		return nil, err
	case st.cluster != "" || st.index != 0:
		return nil, fmt.Errorf("catalog: %s: %w", cfg.Path, ErrOfCluster)
	}
	if j.tornBytes > 0 {
		cfg.Log.Warn("ignored a torn write at the end of the catalog journal; the change was never acknowledged",
			"file", cfg.Path, "offset", j.next, "bytes", j.tornBytes)
	}
	c.journal = j
	c.current.Store(st)
	return c, nil
}

// State returns the current state, which is an immutable snapshot.
func (c *Catalog) State() *State { return c.current.Load() }

// Get returns a stream's entry, or ErrNotFound.
func (c *Catalog) Get(n Name) (Entry, error) { return c.current.Load().Get(n) }

// List returns all streams and caches, ordered by name.
func (c *Catalog) List() []Entry { return c.current.Load().List() }
