package catalog

import (
	"encoding/json"
	"errors"
)

// Result is the outcome of a command. It can be sent to the proposer as JSON. After decoding, errors.Is and errors.As
// still match this package's rejection errors.
type Result struct {
	// Err is the reason for a rejection. It is nil if the command succeeded or had already been applied.
	Err error
	// Changed is true if the command changed the state.
	Changed bool
	// Created is true if CreateStream created the stream.
	Created bool
	// Entry is the affected stream's entry after the command, or the stream's last entry if the command deleted the
	// stream. Only commands that name a single stream set Entry, and a repeated deletion leaves it nil.
	Entry *Entry
}

// errorsByReason maps the reason codes of an encoded Result to sentinel errors.
var errorsByReason = map[string]error{
	"exists": ErrExists, "not_found": ErrNotFound, "limit": ErrLimit, "deleting": ErrDeleting,
	"importing": ErrImporting, "placement": ErrPlacement, "stale": ErrStale, "no_cluster": ErrNoCluster,
	"other_cluster": ErrOtherCluster, "no_broker": ErrNoBroker, "node_taken": ErrNodeTaken, "removed": ErrRemoved,
	"full": ErrFull, "conflict": ErrConflict, "standby": ErrStandby, "superseded": ErrSuperseded,
}

type resultJSON struct {
	Changed bool       `json:"changed,omitempty"`
	Created bool       `json:"created,omitempty"`
	Entry   *Entry     `json:"entry,omitempty"`
	Refused *errorJSON `json:"refused,omitempty"`
}

type errorJSON struct {
	Reason  string      `json:"reason,omitempty"`
	Message string      `json:"message"`
	Invalid *Name       `json:"invalid,omitempty"` // stream name of an InvalidError; Message then omits the name
	Broker  *string     `json:"broker,omitempty"`  // node id of a BrokerError; Message then omits the id
	Holds   *HoldsError `json:"holds,omitempty"`
}

type remoteError struct {
	message string
	reason  error // the sentinel error that the reason code names, or nil
}

func (r *remoteError) Error() string { return r.message }

func (r *remoteError) Unwrap() error { return r.reason }

// MarshalJSON encodes the result.
func (r Result) MarshalJSON() ([]byte, error) {
	out := resultJSON{Changed: r.Changed, Created: r.Created, Entry: r.Entry}
	if r.Err != nil {
		out.Refused = encodeError(r.Err)
	}
	return json.Marshal(out)
}

func encodeError(err error) *errorJSON {
	out := &errorJSON{Message: err.Error()}
	for reason, sentinel := range errorsByReason {
		if errors.Is(err, sentinel) {
			out.Reason = reason
		}
	}
	if e, ok := errors.AsType[*InvalidError](err); ok {
		out.Invalid, out.Message = &e.Name, e.Err.Error()
	}
	if e, ok := errors.AsType[*BrokerError](err); ok {
		out.Broker, out.Message = &e.Node, e.Err.Error()
	}
	if e, ok := errors.AsType[*HoldsError](err); ok {
		out.Holds = e
	}
	return out
}

// UnmarshalJSON decodes the output of MarshalJSON.
func (r *Result) UnmarshalJSON(data []byte) error {
	var in resultJSON
	if err := json.Unmarshal(data, &in); err != nil {
		return err
	}
	*r = Result{Changed: in.Changed, Created: in.Created, Entry: in.Entry}
	if in.Refused != nil {
		r.Err = in.Refused.toError()
	}
	return nil
}

func (f *errorJSON) toError() error {
	var err error = &remoteError{message: f.Message, reason: errorsByReason[f.Reason]}
	switch {
	case f.Holds != nil:
		return f.Holds
	case f.Invalid != nil:
		return &InvalidError{Name: *f.Invalid, Err: err}
	case f.Broker != nil:
		return &BrokerError{Node: *f.Broker, Err: err}
	}
	return err
}
