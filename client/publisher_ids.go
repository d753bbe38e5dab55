package client

import (
	"errors"
	"fmt"

	"felix.dev/felix/broker/wire"
)

// In a batch, either all records have a message ID or none has. A batch with IDs has no sequence number, because the
// IDs make a resend safe. A publisher that uses sequence numbers therefore preserves its order by sending such a batch
// only while no other batch of the shard is in flight.

// MaxMessageID is the maximum length of Message.ID in bytes.
const MaxMessageID = wire.MaxMessageID

var errNoMessageIDs = &UnsupportedError{What: "message IDs"}

func checkMessageID(id string) error {
	if len(id) <= MaxMessageID {
		return nil
	}
	return &Error{
		Code: wire.CodeLimitExceeded, Retry: wire.RetryFatal, Reason: wire.ReasonMessageID,
		Message: fmt.Sprintf("the message ID has %d bytes, the limit is %d", len(id), MaxMessageID),
	}
}

// unsupported returns an error if the broker would reject or ignore attributes in meta that must not be dropped.
func (st *publishStream) unsupported(meta wire.Metadata) error {
	switch {
	case len(meta) == 0:
	case !st.hasMessageIDs && meta.HasIDs():
		return errNoMessageIDs
	case !st.hasMetadata && meta.HasHeaders():
		return errNoHeaders
	case !st.hasFields && meta.HasFields():
		return errNoTombstones
	}
	return nil
}

// mustSendAlone reports whether b has to wait for the batches in flight. The caller holds q.p.mu.
func (q *publishQueue) mustSendAlone(b *batch) bool {
	return q.inflight > 0 && q.p.cfg.usesSequences() && (b.hasIDs || q.lastSentHadIDs)
}

// checkDuplicates returns an error if a response lists duplicates that are not in the batch that it acknowledges.
func checkDuplicates(ds wire.Duplicates, count uint32) error {
	if n := len(ds); n > 0 && ds[n-1].Index+ds[n-1].Count > count {
		return &ProtocolError{Where: wherePublish, Err: errors.New("the response lists a duplicate beyond the end of the batch")}
	}
	return nil
}
