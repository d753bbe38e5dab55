package adminapi

import (
	"context"
	"errors"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

// Topics is the catalog as the Kafka listener uses it. It implements kafka.Topics.
type Topics struct {
	API Streams
	// Relay is set on a relay, which knows only the streams in use and cannot change them.
	Relay bool
}

var errRelayTopics = &stream.Error{Code: wire.CodeFeatureNotEnabled, Retry: wire.RetryFatal, Message: "a relay cannot manage topics; connect to its upstream"}

// Get returns a stream's entry, or nil if the stream does not exist.
func (t Topics) Get(ctx context.Context, name catalog.Name) (*catalog.Entry, error) {
	if t.Relay {
		return nil, errRelayTopics
	}
	// A change that is based on the entry must not undo one made through another broker.
	if err := t.API.Registry.SyncCatalog(ctx); err != nil {
		return nil, topicsError(err)
	}
	if err := t.API.Registry.SyncStream(ctx, name); err != nil {
		return nil, topicsError(err)
	}
	if s := t.API.Registry.Get(name); s != nil {
		return s.Entry, nil
	}
	return nil, nil //nolint:nilnil // nil means that the stream does not exist
}

// Create creates a stream, or returns an existing one that has the same settings.
func (t Topics) Create(ctx context.Context, spec catalog.StreamSpec) (*catalog.Entry, bool, error) {
	if t.Relay {
		return nil, false, errRelayTopics
	}
	s, created, err := t.API.Registry.Create(ctx, catalog.Owner{}, spec, "")
	if err != nil {
		return nil, false, topicsError(err)
	}
	return s.Entry, created, nil
}

// Update changes a stream's settings, under the same rules as Streams.UpdateStream.
func (t Topics) Update(ctx context.Context, name catalog.Name, change catalog.Change) error {
	_, err := t.API.update(ctx, name, change)
	return topicsError(err)
}

// CheckUpdate returns the error with which Update would protect the stream's records. It changes nothing.
func (t Topics) CheckUpdate(ctx context.Context, e *catalog.Entry, change catalog.Change) error {
	if e.Mirror.Standby || !mayRemoveRecords(&change) {
		return nil
	}
	_, _, err := t.API.admitResize(ctx, e, change)
	return topicsError(err)
}

// Delete removes a stream and its records.
func (t Topics) Delete(ctx context.Context, name catalog.Name, only catalog.Condition) error {
	return topicsError(t.API.delete(ctx, name, only))
}

// topicsError converts an admin error to a *stream.Error, because the client listeners do not import package admin.
func topicsError(err error) error {
	e, ok := errors.AsType[*admin.Error](adminError(err))
	switch {
	case !ok:
		return err
	case e.Code == admin.CodeNotFound:
		return &stream.Error{Code: wire.CodeNotFound, Retry: wire.RetryFatal, Message: e.Message}
	case e.Retry == admin.RetryFatal:
		return &stream.Error{Code: wire.CodeLimitExceeded, Retry: wire.RetryFatal, Message: e.Message}
	}
	return &stream.Error{Code: wire.CodeShardUnavailable, Retry: wire.RetryOutcomeUnknown, Message: e.Message}
}
