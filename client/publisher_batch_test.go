package client

import (
	"errors"
	"testing"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client/internal/fakebroker"
	"felix.dev/felix/internal/testkit"
)

func TestHeadersFailAtAnEarlierBroker(t *testing.T) {
	b := startBroker(t, fakebroker.Config{})
	c := dial(t, configFor(b))
	for i, cfg := range []PublisherConfig{{}, {Idempotent: true}, {AtLeastOnce: true}} {
		p := newPublisher(t, c, demo, cfg)
		_, err := p.Publish(t.Context(), Message{Headers: []Header{{Name: "n"}}})
		testkit.Must(t, err)
		if err := p.Flush(t.Context()); !isA[*UnsupportedError](err) {
			t.Errorf("%+v: %v", cfg, err)
		}
		_, err = p.Publish(t.Context(), Message{Key: []byte("k")})
		testkit.Must(t, err)
		closePublisher(t, p)
		if n := len(b.Store().Records(demoKey)); n != i+1 {
			t.Errorf("%+v: %d records are stored", cfg, n)
		}
	}
	records, done := wire.RecordsOf(nil), make(chan error, 1)
	records.Meta = records.Meta.Append(1, wire.Attributes{Headers: wire.Headers(nil).Append("n", nil)})
	newForwarder(t, c).Send(&Forward{Records: records, Done: func(_ uint64, err error) { done <- err }})
	if err := <-done; !isA[*UnsupportedError](err) {
		t.Errorf("forwarded: %v", err)
	}
}

func TestHeaderLimits(t *testing.T) {
	for _, m := range []Message{
		{Headers: []Header{{"n", make([]byte, wire.MaxHeaderBytes)}}},
		{Headers: []Header{{Name: "n"}}, Payload: make([]byte, wire.MaxRecordsWithMetadata)},
	} {
		_, err := new(Publisher).Publish(t.Context(), m)
		if e, ok := errors.AsType[*Error](err); !ok || e.Code != wire.CodeLimitExceeded {
			t.Errorf("payload of %d bytes: %v", len(m.Payload), err)
		}
	}
}
