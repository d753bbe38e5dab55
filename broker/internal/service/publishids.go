package service

import (
	"felix.dev/felix/broker/internal/capability"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

// prepareIDs stores Publish.MessageID in the records' metadata, and rejects message IDs that cannot be honoured.
func (s *Service) prepareIDs(p *Publish) *stream.Error {
	r := &p.Records
	if len(p.MessageID) > 0 {
		if len(r.Meta) > 0 {
			return stream.MessageIDError(wire.CodeInvalidRequest, "a batch with one message ID cannot have metadata for each record")
		}
		r.Meta = r.Meta.Append(r.Count, wire.Attributes{Keyed: p.Keyed, Key: p.Key, ID: p.MessageID})
	}
	if !r.Meta.HasIDs() {
		return nil
	}
	if err := r.Meta.CheckIDs(); err != nil {
		return stream.MessageIDError(wire.CodeLimitExceeded, err.Error())
	}
	if err := s.Capabilities.Require(capability.MessageIDs); err != nil {
		return stream.MessageIDError(wire.CodeFeatureNotEnabled, err.Error())
	}
	return nil
}

// CountResult is like CountPublish, but counts duplicates separately from the stored records.
func (s *Service) CountResult(records wire.Records, r *stream.Result) {
	if duplicates := r.Duplicates.Decode(); len(duplicates) > 0 {
		s.Metrics.Publish.Duplicates.Add(float64(duplicates.Records()))
		records = records.Without(duplicates)
	}
	s.CountPublish(records, r.Err)
}
