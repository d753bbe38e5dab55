package wire

import (
	"errors"
	"fmt"
)

// PublishSummary describes the metadata of a publish. Its zero value describes a batch without metadata.
type PublishSummary struct {
	// Err is the error of Records.CheckPublishMetadata, or of Records.CheckShardPublish if wide headers are allowed.
	Err error
	// IDErr is the result of Metadata.CheckIDs.
	IDErr error
	// These fields cover the whole batch even if it exceeds a limit.
	HasIDs, HasKeys, HasHeaders, HasFields bool
	// HasWideHeaders is valid only if Err is nil.
	HasWideHeaders bool
}

// SummarizePublish validates and describes r.Meta in one pass. Only a batch with nulls takes a second pass, which
// compares them with the payloads. It allocates only for metadata that is invalid or has wide headers.
func (r Records) SummarizePublish(allowWideHeaders bool) (s PublishSummary) {
	if len(r.Meta) == 0 {
		return s
	}
	var (
		a        Attributes
		seen     byte // the fields of all runs
		ids      int
		hasNulls bool
		expanded = int64(len(r.Bytes)) // batch size with keys and headers repeated for each record, as in JSON and SQL
	)
	for c := r.Meta.runs(); c.more(); {
		n, fields := c.readRun(&a)
		seen |= fields
		s.HasHeaders = s.HasHeaders || len(a.Headers) > 0
		hasNulls = hasNulls || a.Null || a.NullHeaders != 0
		expanded += int64(n) * int64(len(a.Key)+len(a.Headers))
		if len(a.ID) > 0 {
			ids++
		}
		if len(a.ID) > MaxMessageID && s.IDErr == nil {
			s.IDErr = fmt.Errorf("%w: a message ID has %d bytes, the limit is %d", ErrMetadataLimit, len(a.ID), MaxMessageID)
		}
		switch {
		case s.Err != nil: // the first error counts
		case c.invalidField != "":
			s.Err = malformed("metadata", "bad "+c.invalidField)
		case fields&runPrivate != 0:
			s.Err = malformed("metadata", "bad fields")
		case fields&(runTime|runPublisher) != 0:
			s.Err = errors.New("only the broker sets the time and the publisher of a record")
		case len(a.Key) > MaxKey:
			s.Err = fmt.Errorf("%w: a key has %d bytes, the limit is %d", ErrMetadataLimit, len(a.Key), MaxKey)
		default:
			if s.Err = a.Headers.Check(); s.Err != nil && allowWideHeaders && a.Headers.wellFormed() {
				s.Err, s.HasWideHeaders = nil, true
			}
		}
	}
	s.HasIDs = seen&runID != 0 && r.Meta.HasIDs() // HasIDs stops at the first record
	s.HasKeys, s.HasFields = seen&runKey != 0, seen&runExtended != 0
	if ids > MaxBatchIDs && s.IDErr == nil {
		s.IDErr = fmt.Errorf("%w: the batch has %d message IDs, the limit is %d", ErrMetadataLimit, ids, MaxBatchIDs)
	}
	if size := max(expanded, int64(r.Size())); size > MaxRecordsWithMetadata && s.Err == nil {
		s.Err = fmt.Errorf("%w: the batch has %d bytes with its keys and headers, the limit is %d", ErrMetadataLimit, size, MaxRecordsWithMetadata)
	}
	if hasNulls && s.Err == nil {
		s.Err = r.checkNulls()
	}
	return s
}
