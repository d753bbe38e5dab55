package relay

import (
	"context"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

var errReadOnly = &stream.Error{
	Code: wire.CodeInvalidRequest, Retry: wire.RetryFatal,
	Message: "this is a relay: create, update and delete streams on the upstream brokers",
}

// Lookup implements metadata.Store.
func (u *Upstream) Lookup(name catalog.Name) *catalog.Entry {
	if s := u.snapshot(name); s != nil {
		return &s.entry
	}
	return nil
}

// Changes implements metadata.Store. No change is ever pending, because each is reconciled synchronously.
func (u *Upstream) Changes() (names []catalog.Name, next <-chan struct{}) { return nil, nil }

// Create is rejected on a relay.
func (u *Upstream) Create(context.Context, catalog.CreateStream) (*catalog.Entry, bool, error) {
	return nil, false, errReadOnly
}

// Update is rejected on a relay.
func (u *Upstream) Update(context.Context, catalog.Name, catalog.Change) (*catalog.Entry, error) {
	return nil, errReadOnly
}

// Delete is rejected on a relay.
func (u *Upstream) Delete(context.Context, catalog.Name, catalog.Condition) error { return errReadOnly }

// ReportEnds is rejected on a relay.
func (u *Upstream) ReportEnds(context.Context, *catalog.Entry, []catalog.ShardEnd) error {
	return errReadOnly
}
