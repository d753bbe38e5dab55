package pglog

import (
	"sync"
)

// Databases are those of a broker. A stream names its own by a DSN file; streams with the
// same file share it.
type Databases struct {
	cfg Config

	mu     sync.Mutex // guards byFile and the counts in it
	byFile map[string]*database
}

// New makes none yet.
func New(cfg Config) *Databases {
	cfg.setDefaults()
	return &Databases{cfg: cfg, byFile: make(map[string]*database)}
}

// use gives the database of a file; release gives it back.
func (d *Databases) use(file string) *database {
	d.mu.Lock()
	defer d.mu.Unlock()
	db := d.byFile[file]
	if db == nil {
		db = newDatabase(d.cfg, file)
		d.byFile[file] = db
		d.cfg.Metrics.Databases.Inc()
	}
	db.users++
	return db
}

// release closes a database that nobody uses any more, and waits for that.
func (d *Databases) release(db *database) {
	d.mu.Lock()
	db.users--
	last := db.users == 0
	if last {
		delete(d.byFile, db.file)
		d.cfg.Metrics.Databases.Dec()
	}
	d.mu.Unlock()
	if last {
		db.close()
	}
}

// Note is what an operator may want to know of a database that can be used: that what its
// DSN file says now cannot, that hints do not come. Empty: nothing.
func (l *Log) Note() string {
	if l.db.lastError.Load() != nil {
		return ""
	}
	return l.db.note()
}

// Notes are what an operator may want to know of databases that are in use, by their DSN
// files: that one is away, that hints do not come. Nobody has a note who is well.
func (d *Databases) Notes() map[string]string {
	d.mu.Lock()
	defer d.mu.Unlock()
	out := make(map[string]string)
	for file, db := range d.byFile {
		if n := db.note(); n != "" {
			out[file] = n
		}
	}
	return out
}
