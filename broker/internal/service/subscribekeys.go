package service

import (
	"errors"

	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

// Keys returns the filter that applies to all subscriptions and page reads of the source.
func (src *Source) Keys() wire.KeyFilter { return src.opened.keys }

// KeyFilterError converts an error of wire.NewKeyFilter or KeyFilter.Validate into the error for the client.
func KeyFilterError(err error) *stream.Error {
	e := Errorf(wire.CodeInvalidRequest, "%v", err)
	if errors.Is(err, wire.ErrFilterLimit) {
		e = Errorf(wire.CodeLimitExceeded, "%v", err)
	}
	e.Reason, e.Retry = wire.ReasonKeyFilter, wire.RetryFatal
	return e
}

// checkSelection validates a request's key filter and the number of last records that it starts at.
func checkSelection(target *wire.Target, keys wire.KeyFilter, last uint64) *stream.Error {
	switch {
	case keys.IsZero() && last == 0:
		return nil
	case keys.Validate() != nil:
		return KeyFilterError(keys.Validate())
	case target.Cache:
		return KeyFilterError(errors.New("key_filter and last apply only to streams; use cache_filter for a cache"))
	case last > wire.MaxLastRecords:
		e := Errorf(wire.CodeLimitExceeded, "cannot start at the last %d records: the limit is %d", last, wire.MaxLastRecords)
		e.Reason, e.Retry = wire.ReasonKeyFilter, wire.RetryFatal
		return e
	}
	return KeyFilterError(errors.New("this broker does not support key filters"))
}
