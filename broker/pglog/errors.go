package pglog

import (
	"errors"
	"fmt"
	"strings"
)

// SchemaError reports a database schema version that this release cannot use.
type SchemaError struct {
	Have   int // the installed version, or 0 if there is no schema
	Serves int // the oldest SchemaVersion that the installed schema is compatible with
	Want   int
}

func (e *SchemaError) Error() string {
	switch {
	case e.Have == 0:
		return "pglog: the database has no schema felix: create it with 'felix postgres migrate'"
	case e.Have < e.Want:
		return fmt.Sprintf("pglog: schema felix is at version %d, but this release requires %d: run 'felix postgres migrate'", e.Have, e.Want)
	}
	return fmt.Sprintf("pglog: schema felix is at version %d and requires support for version %d, but this release supports %d: upgrade the broker", e.Have, e.Serves, e.Want)
}

// WentBackError reports that a database no longer contains records that subscribers have received. The database was
// restored from a backup, lost commits in a failover, or was replaced.
type WentBackError struct {
	Stream     string
	Seen, Next uint64
	Other      bool // whether the log has reached Seen but has a different record just before that offset
}

func (e *WentBackError) Error() string {
	if e.Other {
		return fmt.Sprintf("pglog: database stream %q was rolled back or replaced: offsets below %d were already served, "+
			"but the record at offset %d has changed; reconnect the original database, or a standby or backup of it that has those records; "+
			"otherwise note the positions of its consumer groups and its commit values, and then delete and recreate the Felix stream, "+
			"which removes those and leaves the rows in the database", e.Stream, e.Seen, e.Seen-1)
	}
	return fmt.Sprintf("pglog: database stream %q was rolled back: offsets below %d were already served, "+
		"but its next offset is %d; run %s to resume after the served offsets",
		e.Stream, e.Seen, e.Next, openStatement(e.Stream, e.Seen))
}

// openStatement returns the SQL that an administrator runs to advance a stream to the given offset.
func openStatement(stream string, first uint64) string {
	return fmt.Sprintf("SELECT felix.open_stream(%s, %d)", quoteLiteral(stream), first)
}

func quoteLiteral(text string) string {
	text = strings.ReplaceAll(text, "'", "''")
	if strings.Contains(text, `\`) {
		return "E'" + strings.ReplaceAll(text, `\`, `\\`) + "'"
	}
	return "'" + text + "'"
}

// RecordTooLargeError reports a row that does not fit in an event frame. Such a row can exist only if an insert
// bypassed the table's constraint.
type RecordTooLargeError struct {
	Stream string
	Offset uint64
	Bytes  int64
}

func (e *RecordTooLargeError) Error() string {
	return fmt.Sprintf("pglog: the record at offset %d of stream %q has %d bytes and exceeds the frame limit: update the row with a smaller payload so that subscribers can continue", e.Offset, e.Stream, e.Bytes)
}

// BehindError reports that a stream's next offset is below the first offset that the catalog requires. The broker
// cannot advance the stream, because the broker's role is not felix_owner or the database is a replica.
type BehindError struct {
	Stream      string
	Next, First uint64
	Err         error
}

func (e *BehindError) Error() string {
	return fmt.Sprintf("pglog: database stream %q is at offset %d but must start at %d; run %s as its owner: %v",
		e.Stream, e.Next, e.First, openStatement(e.Stream, e.First), e.Err)
}

// Unwrap returns the cause.
func (e *BehindError) Unwrap() error { return e.Err }

var (
	// ErrNoStream means that the stream does not exist in the database or was dropped.
	ErrNoStream = errors.New("pglog: the database has no such stream: create it with SELECT felix.create_stream")
	// ErrDSN means that a DSN file is invalid. The error never includes the file's content.
	ErrDSN = errors.New("pglog: the file does not contain a PostgreSQL connection string (postgres://... or key=value ...)")
	// ErrClosed is the cause of a shard state operation that failed because the Log is closing.
	ErrClosed = errors.New("pglog: closed")

	// errUnavailable wraps the reason why a database is unusable. An operation that fails with it wrote nothing.
	errUnavailable = errors.New("pglog: the database is unavailable")

	// errBusy means that other streams are using all the connections reserved for writes.
	errBusy = errors.New("pglog: all publish connections are in use by other streams of the database")

	// errUnconfirmed means that a commit is still running, or has ended without the synchronous standby's confirmation.
	errUnconfirmed = errors.New("pglog: the database has not confirmed the commit, as when a synchronous standby is down")
	// errStalled rejects a write while an earlier commit is overdue.
	errStalled = errors.New("pglog: an earlier commit has not finished, as when a synchronous standby is down")

	errNotConnected = errors.New("pglog: not connected to the database yet")
)
