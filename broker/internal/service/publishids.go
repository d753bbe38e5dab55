package service

import (
	"felix.dev/felix/broker/internal/base/capability"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

// checkIDs rejects message IDs that cannot be honoured.
func (s *Service) checkIDs(p *Publish) *stream.Error {
	r := &p.Records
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
