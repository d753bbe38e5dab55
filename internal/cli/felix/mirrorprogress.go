package felix

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"time"
)

// failbackProgress stores how far `felix mirror failback` has published each shard of a read-only stream, so that a
// repeated command stores no record twice. Message IDs alone would expire, or be too many. They cover only the records
// that were in flight. The marked records of a compacted stream need neither, because their keys are checked.
type failbackProgress struct {
	path, incarnation string
	earlier           map[uint32]uint64 // by shard, the offset below which earlier commands have published; read-only

	next    map[uint32]uint64 // the same with this command's records; one goroutine uses it at a time
	savedAt time.Time
}

func loadFailbackProgress(dir, incarnation string) (*failbackProgress, error) {
	p := &failbackProgress{path: filepath.Join(dir, filepath.Base(incarnation)+".progress"), incarnation: incarnation, next: map[uint32]uint64{}}
	data, err := os.ReadFile(p.path)
	if err == nil {
		err = json.Unmarshal(data, &p.earlier)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("read the progress in %s: %w; without that file, all records are published again", p.path, err)
	}
	maps.Copy(p.next, p.earlier)
	return p, nil
}

func (p *failbackProgress) isPublished(o *recordOrigin) bool { return o.offset < p.earlier[o.shard] }

func (p *failbackProgress) messageID(o *recordOrigin) string {
	return fmt.Sprintf("failback/%s/%d/%d", p.incarnation, o.shard, o.offset)
}

// acknowledged notes a record that was stored, as were all records before it in the input.
func (p *failbackProgress) acknowledged(o *recordOrigin) {
	if o == nil || o.failback != nil {
		return
	}
	p.next[o.shard] = o.offset + 1
	if time.Since(p.savedAt) >= time.Second {
		_ = p.save() // the final call reports a lasting failure
	}
}

func (p *failbackProgress) save() error {
	p.savedAt = time.Now()
	f, err := os.Create(p.path + ".tmp")
	if err == nil {
		err = errors.Join(json.NewEncoder(f).Encode(p.next), f.Sync(), f.Close())
	}
	if err == nil {
		err = os.Rename(f.Name(), p.path)
	}
	if err != nil {
		return fmt.Errorf("store the progress: %w", err)
	}
	return nil
}
