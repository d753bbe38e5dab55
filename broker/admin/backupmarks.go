package admin

import (
	"cmp"
	"fmt"
	"net/http"
	"strconv"
)

// StoredPages is the value of ShardRef.PageVersion that requests records as they are stored.
const StoredPages = 2

// LogCompaction describes the compacted log that a page was read from.
type LogCompaction struct {
	Point    uint64 // a record may be missing if a later record below Point has its key
	Cleaned  uint64 // no record remains if a later record below Cleaned has its key
	Purged   uint64 // tombstones below Purged may be missing
	LogBytes int64  // stored size of the whole log
}

const (
	pageVersionParameter = "page_version"
	holdParameter        = "hold_tombstones"
	compactionHeader     = "Felix-Compaction"
	compactionLayout     = "point=%d, cleaned=%d, purged=%d, bytes=%d"
)

func pageVersion(r *http.Request) (int, error) {
	switch text := r.URL.Query().Get(pageVersionParameter); text {
	case "", "1":
		return 0, nil
	case "2":
		return StoredPages, nil
	default:
		return 0, invalidRequest("%s %q: want 1 or 2", pageVersionParameter, text)
	}
}

func holdTombstones(r *http.Request) (bool, error) {
	text := r.URL.Query().Get(holdParameter)
	hold, err := strconv.ParseBool(cmp.Or(text, "false"))
	if err != nil {
		return false, invalidRequest("%s %q: want true or false", holdParameter, text)
	}
	return hold, nil
}

func (c LogCompaction) setHeader(h http.Header) {
	if c != (LogCompaction{}) {
		h.Set(compactionHeader, fmt.Sprintf(compactionLayout, c.Point, c.Cleaned, c.Purged, c.LogBytes))
	}
}

func parseLogCompaction(h http.Header) (c LogCompaction, _ error) {
	if text := h.Get(compactionHeader); text != "" {
		if _, err := fmt.Sscanf(text, compactionLayout, &c.Point, &c.Cleaned, &c.Purged, &c.LogBytes); err != nil {
			return c, fmt.Errorf("header %s: %w", compactionHeader, err)
		}
	}
	return c, nil
}
