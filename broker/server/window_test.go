package server

import (
	"testing"

	"github.com/quic-go/quic-go"

	"felix.dev/felix/internal/transport"
)

func TestWindows(t *testing.T) {
	w := newWindows(100)
	a, b := transport.QUIC{Conn: new(quic.Conn)}, transport.QUIC{Conn: new(quic.Conn)}
	if w.allow(a, 1) {
		t.Error("a connection that has not authenticated grew")
	}
	w.add(a)
	w.add(b)
	if !w.allow(a, 60) || !w.allow(b, 40) || w.allow(a, 1) {
		t.Error("the budget of 100 was not kept")
	}
	w.add(a) // again: keeps what it has
	w.remove(a)
	if w.allow(a, 1) {
		t.Error("a forgotten connection grew")
	}
	if !w.allow(b, 60) || w.allow(b, 1) {
		t.Error("what was forgotten is not free, or more than that")
	}
	w.remove(b)
	if w.granted != 0 {
		t.Errorf("%d left", w.granted)
	}
}
