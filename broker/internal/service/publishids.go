package service

import (
	"felix.dev/felix/broker/internal/base/capability"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

// checkIDs rejects message IDs that cannot be honoured.
func (s *Service) checkIDs(meta *wire.PublishSummary) *stream.Error {
	if !meta.HasIDs {
		return nil
	}
	if meta.IDErr != nil {
		return stream.MessageIDError(wire.CodeLimitExceeded, meta.IDErr.Error())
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
