package felix

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
)

// setFrom applies --from. An offset without a horizon means that an earlier command may have printed any record before it.
func (o *subOptions) setFrom(text string) (err error) {
	text = strings.TrimSpace(text)
	if isStreamPosition(text) {
		at, err := client.ParseCheckpoint(text)
		if err != nil {
			return usagef("--from: %w", err)
		}
		o.continueAt(at)
		return nil
	}
	start, suffix, hasHorizon := strings.Cut(text, "~")
	if o.from, err = parseStart(start); err != nil {
		return err
	}
	positions, horizon := o.positions(), uint64(0)
	if hasHorizon {
		if horizon, err = strconv.ParseUint(suffix, 10, 64); err != nil || positions == nil {
			return usagef("--from %q: expected OFFSET~HORIZON, as an earlier command printed it", text)
		}
	}
	if positions != nil {
		o.horizons = []client.Horizon{wire.HorizonAt(horizon)}
		o.from = client.Resume(positions[0], o.horizons[0])
	}
	return nil
}

// isStreamPosition reports whether --from reads text as a client.Checkpoint. A comma alone is not enough, because
// 1,000 is more likely a mistyped offset than the positions of two shards.
func isStreamPosition(text string) bool {
	return strings.Contains(text, "@") || strings.Contains(text, ",") && strings.Contains(text, "~")
}

// formatPosition returns the value of --from that continues at offset.
func formatPosition(offset uint64, h client.Horizon) string {
	if h.Offset() > offset {
		return fmt.Sprintf("%d~%d", offset, h.Offset())
	}
	return strconv.FormatUint(offset, 10)
}

// horizonError adds the horizon to the error that ended a subscription to one shard.
type horizonError struct {
	error
	horizon client.Horizon
}

func (e horizonError) Unwrap() error { return e.error }

func withHorizon(err error, h client.Horizon) error {
	if err == nil {
		return nil
	}
	return horizonError{err, h}
}

// skipPurged reports whether --skip-lost overrides the rejection of the start position. It then drops the horizon.
func (r *subRun) skipPurged(err error) bool {
	cursor, ok := errors.AsType[*client.CursorError](err)
	if !ok || cursor.Reason != wire.CursorPurged || !r.opts.skipLost || r.opts.horizons == nil || r.received > 0 {
		return false
	}
	// Printed even with --quiet, because the output can lack deletions.
	fmt.Fprintf(r.app.env.Stderr, "# warning: compaction may have removed tombstones after offset %d\n", cursor.Requested)
	r.opts.from, r.opts.horizons = client.At(cursor.Requested), nil
	return true
}
