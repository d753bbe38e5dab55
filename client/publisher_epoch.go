package client

import (
	"math/rand/v2"

	"felix.dev/felix/broker/wire"
)

// epochCounter numbers the transport streams of a publish queue or a Forwarder, so that a broker does not store the
// batches of an abandoned stream after those of its successor.
type epochCounter struct {
	current wire.PublisherEpoch
	unsent  bool
}

// advance starts the epoch of a new transport stream.
func (e *epochCounter) advance(st *publishStream) {
	if e.current.Epoch++; e.current.Epoch == 1 {
		e.current.PublisherID = rand.Uint64() //nolint:gosec // the generator is ChaCha8, seeded by the system
	}
	e.unsent = st.hasEpochs
}

// appendOnce appends the publisher_epoch message if the current transport stream still needs it.
func (e *epochCounter) appendOnce(out []byte) []byte {
	if !e.unsent {
		return out
	}
	e.unsent = false
	return wire.AppendMessage(out, &e.current)
}
