package catalog

import (
	"fmt"
	"slices"
)

// ShardLimit is a new value for StreamSpec.ShardBytes.
type ShardLimit struct {
	Bytes int64 `json:"bytes,omitempty"`
	// Basis has the settings from which Bytes was computed. The change fails with ErrConflict if the stream has others.
	Basis StreamSpec `json:"basis"`
}

// checkBasis returns an error if the settings have changed since the limit was computed. l may be nil.
func (l *ShardLimit) checkBasis(have, want StreamSpec) error {
	if l == nil || l.Basis == have || want == have {
		return nil
	}
	return fmt.Errorf("catalog: update %s: %w: its settings were changed concurrently", have.Name.Describe(), ErrConflict)
}

// requested returns the settings that a repeated creation must match. Native callers do not know the topic settings.
func (s StreamSpec) requested() StreamSpec {
	s.ShardBytes, s.TopicConfig = 0, ""
	return s
}

func usesShardLimit(cmd Command) bool {
	switch c := cmd.(type) {
	case ImportStreams:
		return slices.ContainsFunc(c.Entries, func(e Entry) bool { return e.Spec.ShardBytes != 0 })
	case CreateStream:
		return c.Spec.ShardBytes != 0
	case UpdateStream:
		return c.Change.ShardLimit != nil
	}
	return false
}
