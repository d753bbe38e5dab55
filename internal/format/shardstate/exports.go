package shardstate

import (
	"context"
	"crypto/rand"
	"errors"
	"slices"
	"sync"
	"time"
)

const (
	// maxExports limits the snapshots being read, because each can keep a whole earlier state in memory. At the limit,
	// the least recently read snapshot is dropped. A snapshot is also dropped after exportIdleTimeout without a read.
	maxExports        = 2
	exportIdleTimeout = 2 * time.Minute
)

// ErrCursor reports a cursor whose snapshot is no longer retained.
var ErrCursor = errors.New("the snapshot of the shard's state has expired; read it again from the start")

// Exports serves consistent snapshots of one store in pages. The zero value is ready for use.
type Exports struct {
	mu       sync.Mutex
	retained []*export // snapshots that are still being read, least recently read first
}

type export struct {
	view  View
	pages map[string]string // maps each valid cursor to its position in view
	timer *time.Timer
	unpin func() // nil unless the store is a Pinner
}

// ExportPage is a page of encoded changes. Next is the snapshot's View.Next. Cursor is empty on the last page.
type ExportPage struct {
	Entries []byte
	Next    uint64
	Cursor  string
}

// Read returns the page at cursor or, if cursor is empty, the first page of a new snapshot. The most recent read can be
// retried with the same cursor, unless it returned the last page.
func (x *Exports) Read(ctx context.Context, store Store, cursor string) (ExportPage, error) {
	view, err := store.ReadState(ctx)
	if err != nil {
		return ExportPage{}, err
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	e := &export{view: view}
	if cursor != "" {
		i := slices.IndexFunc(x.retained, func(e *export) bool { return e.pages[cursor] != "" })
		if i < 0 {
			return ExportPage{}, ErrCursor
		}
		e = x.retained[i]
		x.release(e)
	}
	entries, position := e.view.Page(nil, e.pages[cursor])
	page := ExportPage{Entries: entries, Next: e.view.Next}
	if position != "" {
		page.Cursor = rand.Text()
		next := &export{view: e.view, pages: map[string]string{cursor: e.pages[cursor], page.Cursor: position}}
		if p, ok := store.(Pinner); ok {
			next.unpin = p.PinState(e.view.State)
		}
		x.retain(next)
	}
	return page, nil
}

func (x *Exports) retain(e *export) {
	if len(x.retained) == maxExports {
		x.release(x.retained[0])
	}
	x.retained = append(x.retained, e)
	e.timer = time.AfterFunc(exportIdleTimeout, func() {
		x.mu.Lock()
		defer x.mu.Unlock()
		x.release(e)
	})
}

func (x *Exports) release(e *export) {
	e.timer.Stop()
	if e.unpin != nil {
		e.unpin()
	}
	x.retained = slices.DeleteFunc(x.retained, func(other *export) bool { return other == e })
}
