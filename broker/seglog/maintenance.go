package seglog

import (
	"fmt"
	"os"
	"path/filepath"
	"time"

	"felix.dev/felix/broker/vfs"
)

// prefillSizes controls when and how far a segment is preallocated with zeros.
type prefillSizes struct {
	startAt  int64 // segment size at which preallocation starts; most logs stay smaller
	min, max int64 // limits of the space to preallocate; between them, it equals the bytes already used
	chunk    int64 // bytes per write and sync, which limits how long an append can wait
}

var defaultPrefill = prefillSizes{startAt: 64 << 10, min: 1 << 20, max: 16 << 20, chunk: 1 << 20}

// bulkAppendBytes is the mean append size from which a log is not preallocated. Writing that many zeros first costs
// more than the cheaper sync saves.
const bulkAppendBytes = 512 << 10

// prefillRetryDelay is how long preallocation pauses after an error.
const prefillRetryDelay = 10 * time.Second

// targetAhead returns how many bytes to preallocate beyond the used bytes of a segment.
func (p *prefillSizes) targetAhead(used int64) int64 {
	if used < p.startAt {
		return 0
	}
	return min(max(used, p.min), p.max)
}

// preparedFile is a zero-filled file that the next roll turns into a segment.
type preparedFile struct {
	file vfs.File
	path string
	size int64
}

// needsPrefill reports whether to wake the maintainer. That is the case when half of the preallocated space is
// used, or when the segment has just become half full and its successor should be prepared.
func (w *writer) needsPrefill(cfg *Config, segmentBytes int64) bool {
	used := w.seg.end.Load()
	ahead := w.prefill.bytesAhead()
	return used+ahead < segmentBytes && ahead < cfg.prefill.targetAhead(used)/2 ||
		used > segmentBytes/2 && used < segmentBytes/2+cfg.prefill.min
}

// runMaintainer does the background work: it finalizes closed segments, applies retention and preallocates
// space. It never takes appendMu.
func (l *Log) runMaintainer() {
	for !l.isStopping() && !l.maintainer.tryExit() {
		<-l.maintainer.signal // does not block, because tryExit found a pending signal
		if due := l.ageDue.Swap(false); l.finalizeClosed() || due {
			l.trimAndLog()
			l.wakeKeyIndexer()
			l.scheduleAgeCheck()
		}
		if !l.cfg.Prefill || !l.wantsPrefill.Load() || time.Now().Before(l.prefillRetryAt) {
			continue
		}
		if err := l.preallocate(); err != nil {
			l.prefillRetryAt = time.Now().Add(prefillRetryDelay)
			l.log.Debug("segment preallocation paused", "dir", l.cfg.Dir, "err", err)
		}
	}
}

// scheduleAgeCheck schedules the maintainer's next Trim if there are closed segments that can expire.
func (l *Log) scheduleAgeCheck() {
	maxAge := l.maxAge()
	if maxAge == 0 || len(*l.segs.Load()) < 2 {
		return
	}
	if l.ageTimer != nil {
		l.ageTimer.Stop()
	}
	l.ageTimer = time.AfterFunc(min(max(maxAge/8, time.Second), time.Minute), func() {
		l.ageDue.Store(true)
		l.maintainer.wake()
	})
}

// trimAndLog calls Trim and logs its error, unless the previous call failed with the same error.
func (l *Log) trimAndLog() {
	msg := ""
	if _, err := l.Trim(); err != nil {
		msg = err.Error()
	}
	if msg != l.lastTrimError && msg != "" {
		l.log.Warn("retention cannot remove old segments; retrying periodically", "dir", l.cfg.Dir, "err", msg)
	}
	l.lastTrimError = msg
}

// finalizeClosed truncates the unused preallocated space of newly closed segments and writes their indexes.
// Neither step has to survive a crash. It reports whether there were any such segments.
func (l *Log) finalizeClosed() bool {
	l.maintainMu.Lock()
	defer l.maintainMu.Unlock()
	l.mu.Lock()
	closed := l.unfinalized
	l.unfinalized = nil
	l.mu.Unlock()
	for _, w := range closed {
		end := w.seg.end.Load()
		if size, err := w.file.Size(); err != nil || size > end {
			if err = w.file.Truncate(end); err != nil {
				l.log.Debug("failed to truncate preallocated space of a closed segment", "segment", w.seg.path, "err", err)
			}
		}
		w.close()
		w.seg.idxMu.Lock()
		w.seg.newest.Store(w.seg.idx.newest)
		if err := l.writeIndex(w.seg, w.seg.idx); err == nil {
			w.seg.unloadIndex()
		}
		w.seg.idxMu.Unlock()
	}
	return len(closed) > 0
}

// preallocate writes more zeros at the end of the active segment. Once the segment is half full, preallocate also
// prepares a zero-filled file for the next segment.
func (l *Log) preallocate() error {
	w := l.active.Load()
	if w == nil {
		return nil
	}
	used := w.seg.end.Load()
	if want := l.cfg.prefill.targetAhead(used); w.prefill.bytesAhead() < want {
		if err := l.prefillSegment(w, min(used+want, l.segmentBytes.Load())); err != nil {
			return err
		}
	}
	l.mu.Lock()
	hasPrepared := l.prepared != nil
	l.mu.Unlock()
	if hasPrepared || used <= l.segmentBytes.Load()/2 || l.segmentBytes.Load() < l.cfg.prefill.min {
		return nil
	}
	return l.prepareNextSegment()
}

// prefillSegment writes zeros up to limit. It opens its own file handle, so that its syncs do not consume a write-back
// error that the flusher must receive.
func (l *Log) prefillSegment(w *writer, limit int64) error {
	l.maintainMu.Lock()
	defer l.maintainMu.Unlock()
	f, err := l.fs.OpenFile(w.seg.path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }() // only zeros were written, so a close error loses nothing
	zeros := make([]byte, l.cfg.prefill.chunk)
	for !l.isStopping() && w.seg.following.Load() == nil {
		from, to, ok := w.prefill.beginChunk(limit, l.cfg.prefill.chunk)
		if !ok {
			return nil
		}
		if _, err := f.WriteAt(zeros[:to-from], from); err != nil {
			w.prefill.finishChunk(0)
			return err
		}
		w.prefill.finishChunk(to)
		if err := f.Datasync(); err != nil {
			// The failed sync also covered records, so their durability is unknown.
			l.poison(fmt.Errorf("%w: flush %s: %w", ErrPoisoned, w.seg.path, err))
			return err
		}
	}
	return nil
}

func (l *Log) prepareNextSegment() error {
	// Each file gets a new name, because a roll may be about to rename the previous one.
	l.preparedCount++
	path := filepath.Join(l.cfg.Dir, fmt.Sprintf(preparedName, l.preparedCount))
	f, err := l.fs.OpenFile(path, os.O_RDWR|os.O_CREATE|os.O_TRUNC, filePerm)
	if err != nil {
		return err
	}
	size := min(l.cfg.prefill.max, l.segmentBytes.Load())
	if err := l.zeroFile(f, size); err != nil {
		_ = f.Close()
		_ = l.fs.Remove(path)
		return err
	}
	l.mu.Lock()
	l.prepared = &preparedFile{file: f, path: path, size: size}
	l.mu.Unlock()
	return nil
}

func (l *Log) zeroFile(f vfs.File, size int64) error {
	zeros := make([]byte, min(l.cfg.prefill.chunk, size))
	for pos := int64(0); pos < size; pos += int64(len(zeros)) {
		if l.isStopping() {
			return ErrClosed
		}
		if _, err := f.WriteAt(zeros[:min(int64(len(zeros)), size-pos)], pos); err != nil {
			return err
		}
		if err := f.Datasync(); err != nil {
			return err
		}
	}
	return nil
}

func (l *Log) takePrepared() *preparedFile {
	l.mu.Lock()
	defer l.mu.Unlock()
	p := l.prepared
	l.prepared = nil
	return p
}

func (l *Log) discardPrepared() {
	if p := l.takePrepared(); p != nil {
		_ = p.file.Close()
		_ = l.fs.Remove(p.path) // if the removal fails, the next Open deletes the file
	}
}

func (l *Log) isStopping() bool {
	select {
	case <-l.stopping:
		return true
	default:
		return false
	}
}
