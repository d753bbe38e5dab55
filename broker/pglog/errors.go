package pglog

import (
	"errors"
	"fmt"
	"strings"
)

// SchemaError says that a database's schema is of a version that this release cannot use.
type SchemaError struct {
	Have   int // 0: there is none
	Serves int // the oldest release that it serves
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

// WentBackError says that a database's log is not the one that readers have seen: it was set
// back to an earlier state, from a backup or by a failover that lost commits, or it is
// another database.
type WentBackError struct {
	Stream     string
	Seen, Next uint64
	Other      bool // it has gone on since, or is another one: it has another record below Seen
}

func (e *WentBackError) Error() string {
	if e.Other {
		return fmt.Sprintf("pglog: database stream %q was rolled back or replaced: offsets below %d were already served, "+
			"but the record at offset %d has changed; restore the original database, or delete and recreate the Felix stream", e.Stream, e.Seen, e.Seen-1)
	}
	return fmt.Sprintf("pglog: database stream %q was rolled back: offsets below %d were already served, "+
		"but its next offset is %d; run %s to resume after the served offsets",
		e.Stream, e.Seen, e.Next, openStatement(e.Stream, e.Seen))
}

// openStatement is for a person to run, whatever the stream is called.
func openStatement(stream string, first uint64) string {
	return fmt.Sprintf("SELECT felix.open_stream(%s, %d)", quoted(stream), first)
}

// quoted is a literal of SQL.
func quoted(text string) string {
	text = strings.ReplaceAll(text, "'", "''")
	if strings.Contains(text, `\`) {
		return "E'" + strings.ReplaceAll(text, `\`, `\\`) + "'"
	}
	return "'" + text + "'"
}

// RecordTooLargeError says that a row holds more than an event frame carries: somebody has
// gone round the table's constraint.
type RecordTooLargeError struct {
	Stream string
	Offset uint64
	Bytes  int64
}

func (e *RecordTooLargeError) Error() string {
	return fmt.Sprintf("pglog: the record at offset %d of stream %q has %d bytes and exceeds the frame limit: delete the row so that subscribers can continue", e.Offset, e.Stream, e.Bytes)
}

// BehindError says that a stream cannot begin where its catalog wants, and that this broker
// may not change that: its role is not felix_owner, or the database is a replica.
type BehindError struct {
	Stream      string
	Next, First uint64
	Err         error
}

func (e *BehindError) Error() string {
	return fmt.Sprintf("pglog: database stream %q is at offset %d but must start at %d; run %s as its owner: %v",
		e.Stream, e.Next, e.First, openStatement(e.Stream, e.First), e.Err)
}

// Unwrap gives the cause.
func (e *BehindError) Unwrap() error { return e.Err }

var (
	// ErrNoStream says that the database has no such stream, or dropped it.
	ErrNoStream = errors.New("pglog: the database has no such stream: create it with SELECT felix.create_stream")
	// ErrDSN says that a DSN file does not hold what it should. Its text is never shown.
	ErrDSN = errors.New("pglog: the file does not contain a PostgreSQL connection string (postgres://... or key=value ...)")
	// ErrClosed says that Close was called. Trying again doesn't help.
	ErrClosed = errors.New("pglog: closed")

	// errUnreached wraps why a database cannot be used: of what is published nothing was sent.
	errUnreached = errors.New("pglog: the database is unavailable")

	// errBusy says that other streams hold the connections that are for publishes.
	errBusy = errors.New("pglog: all publish connections are in use by other streams of the database")

	errNotYet = errors.New("pglog: not connected to the database yet")
)
