package client

import (
	"fmt"

	"felix.dev/felix/broker/wire"
)

// KeyFilter selects records by key. The zero value selects every record, and any other filter only records that have a
// key. A filter has at most 256 keys and prefixes, with 65,535 bytes in total and 256 bytes in a prefix. Subscribe and
// Read reject a filter that exceeds a limit, or that was built from no key and no prefix.
type KeyFilter = wire.KeyFilter

// Keys returns a filter for the records that have one of the keys. A key can contain any bytes.
func Keys(keys ...string) KeyFilter { return KeysAndPrefixes(keys, nil) }

// KeyPrefixes returns a filter for the records whose key starts with one of the prefixes.
func KeyPrefixes(prefixes ...string) KeyFilter { return KeysAndPrefixes(nil, prefixes) }

// KeysAndPrefixes returns a filter for the records that match one of the keys or one of the prefixes.
func KeysAndPrefixes(keys, prefixes []string) KeyFilter {
	f, _ := wire.NewKeyFilter(keys, prefixes) // f.Validate returns the error
	return f.Required()
}

var errNoKeyFilters = &UnsupportedError{What: "key filters or starting at the last records"}

// checkSelection validates a filter, and the number of last records at which a request starts.
func checkSelection(keys KeyFilter, last uint64) error {
	err := keys.Validate()
	if err == nil && last > wire.MaxLastRecords {
		return &Error{
			Code: wire.CodeLimitExceeded, Retry: wire.RetryFatal, Reason: wire.ReasonKeyFilter,
			Message: fmt.Sprintf("cannot start at the last %d records: the limit is %d", last, wire.MaxLastRecords),
		}
	}
	if err != nil {
		return &Error{Code: wire.KeyFilterCode(err), Retry: wire.RetryFatal, Reason: wire.ReasonKeyFilter, Message: err.Error()}
	}
	return nil
}

// supportsSelection reports whether the broker would apply the request's key filter. An older broker ignores it.
func (cn *conn) supportsSelection(m wire.Message) bool {
	selects := false
	switch m := m.(type) {
	case *wire.Subscribe:
		selects = !m.KeyFilter.IsZero() || m.Last > 0
	case *wire.StreamRead:
		selects = !m.KeyFilter.IsZero() || m.Last > 0
	}
	return !selects || cn.featuresHi.Has(wire.FeatureHiKeyFilter)
}

// adoptPosition moves the position past the records that the broker has reported as omitted.
// All decoded events have been returned. end is the last frame of the event stream, or nil.
func (s *Subscription) adoptPosition(end *streamEnd) {
	if !s.target.omitsRecords() {
		return
	}
	if end != nil && s.dec.expected >= s.current.startOffset { // otherwise a gap before the start is still unreported
		s.dec.expected = max(s.dec.expected, end.resumeFrom)
	}
	if s.dec.expected > s.Position() {
		s.position.Store(s.dec.expected)
		if s.cfg.OnPosition != nil {
			s.cfg.OnPosition(s.dec.expected)
		}
	}
}
