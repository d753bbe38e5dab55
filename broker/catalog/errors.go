package catalog

import (
	"errors"
	"fmt"
)

// Errors that reject a change and leave the catalog unmodified. Unless noted, a retry fails again until the
// catalog changes.
var (
	ErrExists   = errors.New("the name already exists with different settings")
	ErrNotFound = errors.New("no such stream")
	ErrLimit    = errors.New("stream limit reached")
	// ErrMissing is returned by Open if Config.MustExist is set and there is no file.
	ErrMissing = errors.New("catalog file is missing")
	// ErrOfCluster is returned by Open for a file that contains a cluster's state. A standalone broker must not change
	// such a file, because the file would diverge from the cluster's catalog.
	ErrOfCluster = errors.New("the catalog belongs to a cluster member: start the broker with its cluster configuration")

	// ErrDeleting means that the stream is being deleted. Retry once the deletion is complete.
	ErrDeleting = errors.New("the stream is being deleted")
	// ErrImporting means that the cluster is still being bootstrapped. Retry shortly.
	ErrImporting = errors.New("the bootstrap broker is still importing its streams into the cluster")
	// ErrPlacement means that an assignment is invalid. Recompute it from the latest state and retry.
	ErrPlacement = errors.New("shard assigned to an ineligible broker or group")
	// ErrStale means that a concurrent change took effect first. Reread the state before retrying.
	ErrStale = errors.New("the request is based on stale catalog state")

	ErrNoCluster    = errors.New("the cluster has not been bootstrapped")
	ErrOtherCluster = errors.New("a different cluster is already bootstrapped")
	ErrNoBroker     = errors.New("no such broker")
	// ErrNodeTaken means that another instance has the node id. Remove that instance first, or name it in
	// RegisterBroker.Replaces.
	ErrNodeTaken = errors.New("the node id is in use by another instance")
	// ErrRemoved means that the instance was removed or replaced. The broker can rejoin only with an empty
	// data directory.
	ErrRemoved = errors.New("this instance of the broker was removed from the cluster")
	// ErrFull means that the cluster already has MaxBrokers brokers.
	ErrFull = errors.New("the cluster has reached its broker limit")
)

// BrokerError is an error that concerns one broker.
type BrokerError struct {
	Node string
	Err  error
}

// Error returns the message, including the node id.
func (e *BrokerError) Error() string { return fmt.Sprintf("catalog: broker %q: %v", e.Node, e.Err) }

// Unwrap returns the cause.
func (e *BrokerError) Unwrap() error { return e.Err }

// HoldsError lists the assignments that prevent a broker's removal. Drain the broker and wait until none
// remain.
type HoldsError struct {
	Node   string   `json:"node"`
	Groups []uint32 `json:"groups,omitempty"` // groups whose members or target include the broker
	Shards int      `json:"shards,omitempty"` // number of unreplicated shards that the broker owns or is receiving
}

// Error returns a message with the numbers of groups and shards.
func (e *HoldsError) Error() string {
	return fmt.Sprintf("catalog: broker %q still holds %d quorum groups and is the only owner of %d shards: drain it first",
		e.Node, len(e.Groups), e.Shards)
}

// UnknownCommandError means that a command comes from a later release. The broker must stop applying commands,
// or its state would diverge from the other brokers'.
type UnknownCommandError struct {
	Kind    Kind
	Version int
	Err     error // the decoding error, or nil if the kind or version is unknown
}

// Error returns the message, including the command's kind and version.
func (e *UnknownCommandError) Error() string {
	detail := ""
	if e.Err != nil {
		detail = ": " + e.Err.Error()
	}
	return fmt.Sprintf("catalog: command %q, version %d, requires a newer release%s: upgrade this broker so that it can apply catalog changes",
		e.Kind, e.Version, detail)
}

// Unwrap returns the cause, if any.
func (e *UnknownCommandError) Unwrap() error { return e.Err }

// DamagedCommandError means that a log entry is not a valid command. As with UnknownCommandError, the broker
// must stop applying commands. Its data on disk is left unchanged.
type DamagedCommandError struct{ Err error }

// Error returns the message.
func (e *DamagedCommandError) Error() string {
	return fmt.Sprintf("catalog: corrupt command: %v: this broker cannot apply further catalog changes; nothing was changed or removed", e.Err)
}

// Unwrap returns the cause.
func (e *DamagedCommandError) Unwrap() error { return e.Err }

// InvalidError reports invalid stream settings or arguments. Retrying does not help.
type InvalidError struct {
	Name Name
	Err  error // all validation errors, joined
}

// Error returns the stream's name and its validation errors.
func (e *InvalidError) Error() string {
	return fmt.Sprintf("catalog: %s: %v", e.Name.Describe(), e.Err)
}

// Unwrap returns the joined validation errors.
func (e *InvalidError) Unwrap() error { return e.Err }

// CorruptError means that the catalog file is corrupt. Nothing was changed on disk. Retrying does not help; an
// administrator must intervene.
type CorruptError struct {
	Path   string
	Reason string
	Err    error // the underlying error; may be nil
}

// Error describes the corruption and the remedies.
func (e *CorruptError) Error() string {
	detail := ""
	if e.Err != nil {
		detail = ": " + e.Err.Error()
	}
	return fmt.Sprintf("catalog: %s is corrupt: %s%s; nothing was changed or removed: restore the file from a backup, "+
		"or move it elsewhere to start with no streams (stream data is left on disk)", e.Path, e.Reason, detail)
}

// Unwrap returns the cause, if any.
func (e *CorruptError) Unwrap() error { return e.Err }

// VersionError means that the file is intact but was written by a later release.
type VersionError struct {
	Path                string
	Version, Understood int
}

// Error returns the message, including both versions.
func (e *VersionError) Error() string {
	return fmt.Sprintf("catalog: %s has format version %d, but this release supports up to %d: upgrade the broker",
		e.Path, e.Version, e.Understood)
}

// WriteError means that a change could not be made durable. The catalog retains its previous state. The change
// can be retried once the disk is writable again.
type WriteError struct {
	Path string
	Err  error
}

// Error returns the message, including the file's path.
func (e *WriteError) Error() string { return fmt.Sprintf("catalog: write %s: %v", e.Path, e.Err) }

// Unwrap returns the file system's error.
func (e *WriteError) Unwrap() error { return e.Err }
