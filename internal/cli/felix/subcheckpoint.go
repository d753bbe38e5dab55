package felix

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
)

const checkpointHelp = `With --checkpoint, the command saves its position in FILE, and continues there the next time. --from, --since and --last
then apply only while FILE does not exist. After a crash, the last records can be printed again.`

// continueAt replaces the start position.
func (o *subOptions) continueAt(at client.Checkpoint) {
	o.checkpoint, o.from, o.since, o.horizons = at, client.Latest(), nil, nil
}

// openCheckpoint opens the file of --checkpoint, and makes the subscription continue at its position.
func (r *subRun) openCheckpoint() error {
	if hold := r.app.env.HoldSecondSignal; hold != nil { // so that the last save can finish
		hold()
	}
	o := r.opts
	file, at, err := openCheckpointFile(o.checkpointPath, selection{formatStream(r.stream.Namespace, r.stream.Name), o.shard, o.keys})
	if r.file = file; err == nil && !at.IsZero() {
		o.continueAt(at)
	}
	return err
}

// saveCheckpoint saves the position of src if it has changed. The first call always writes the file, so that an
// unwritable location fails before any record is printed.
func (r *subRun) saveCheckpoint(src recordSource) error {
	if r.file == nil {
		return nil
	}
	switch at := src.Checkpoint(); at {
	case client.Checkpoint{}:
		return errors.New("--checkpoint requires offsets, which the broker does not send for this stream")
	case r.file.saved:
		return nil
	default:
		if err := syncOutput(r.app.env.Stdout); err != nil {
			return fmt.Errorf("standard output: %w", err)
		}
		return r.file.save(at)
	}
}

// syncOutput makes the output durable if it is a regular file, so that a checkpoint cannot outlive its records.
func syncOutput(w io.Writer) error {
	f := outputFile(w)
	if f == nil {
		return nil
	}
	info, err := f.Stat()
	if err != nil || !info.Mode().IsRegular() {
		return err
	}
	return f.Sync()
}

// outputFile returns the file that w is or wraps, or nil if there is none.
func outputFile(w io.Writer) *os.File {
	if wrapper, ok := w.(interface{ Unwrap() io.Writer }); ok {
		w = wrapper.Unwrap()
	}
	f, _ := w.(*os.File)
	return f
}

// checkpointError is the failure of a subscription that uses a checkpoint, for which an offset is no remedy.
type checkpointError struct {
	error
	file         string // empty if --from had the checkpoint
	latestPerKey bool
}

// Error omits the client's advice, which names an offset of one shard.
func (e checkpointError) Error() string {
	text := withoutOffsetAdvice(e.error)
	if cursor, ok := errors.AsType[*client.CursorError](e.error); ok {
		cause, _, _ := strings.Cut(cursor.Error(), "; ")
		return strings.ReplaceAll(text, cursor.Error(), cause)
	}
	return text
}

func (e checkpointError) Unwrap() error { return e.error }

// restartAdvice returns the remedy for a position that the stream no longer has.
func (e checkpointError) restartAdvice() string {
	restart := "use --from earliest"
	if e.file != "" {
		restart = "delete " + e.file + " and " + restart
	}
	if e.latestPerKey { // the lost records can have changed or deleted any key
		return "discard all keys, then " + restart
	}
	if cursor, ok := errors.AsType[*client.CursorError](e); ok && cursor.Reason == wire.CursorPurged {
		return "discard all keys, then " + restart + ", or pass --skip-lost to continue without those tombstones"
	}
	if errors.Is(e, client.ErrStreamRecreated) {
		return restart + " to read the new stream"
	}
	if errors.Is(e, client.ErrTooOld) {
		return "pass --skip-lost to continue after the loss, or " + restart
	}
	return restart
}

// withCheckpoint marks err if the subscription has a saved position.
func (r *subRun) withCheckpoint(err error) error {
	saved := r.file != nil && !r.file.saved.IsZero()
	if err == nil || !saved && r.opts.checkpoint.IsZero() {
		return err
	}
	return checkpointError{err, r.opts.checkpointPath, r.opts.latestPerKey}
}
