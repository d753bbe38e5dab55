package faultnet

import (
	"errors"
	"net"
	"syscall"
	"testing"
	"time"
)

// A dial that starts during a partition completes when the partition heals.
func TestDialCompletesAfterHeal(t *testing.T) {
	nw, a, b, _ := threeHosts(t)
	nw.Cut("a", "b")
	type result struct {
		c   net.Conn
		err error
	}
	dialed := make(chan result, 1)
	go func() {
		c, err := a.try(b, waitTimeout)
		dialed <- result{c, err}
	}()
	select {
	case r := <-dialed:
		t.Fatalf("through a cut: %+v", r)
	case <-time.After(quietPeriod):
	}
	nw.HealAll()
	if r := <-dialed; r.err != nil {
		t.Error(r.err)
	} else {
		r.c.Close()
		(<-b.in).Close()
	}
}

// TestRefuse also checks that a node that comes back on another port is found there.
func TestRefuse(t *testing.T) {
	nw, a, b, _ := threeHosts(t)
	nw.Refuse("b", true)
	if _, err := a.try(b, waitTimeout); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("got %v", err)
	}
	old, _ := a.n.Resolve("b")
	b.l.Close()
	again := newHost(t, b.n)
	nw.Refuse("b", false)
	a.dial(again)
	if conn, err := a.n.Dial(t.Context(), old); err == nil {
		conn.Close()
		t.Error("somebody is at the old address")
	}
	if _, ok := a.n.Resolve("nobody"); ok {
		t.Error("nobody has an address")
	}
	// An address that belongs to no node, such as a proxy or a seed's alias, is dialed directly.
	stranger := newHost(t, New(t, 1).Node("x"))
	conn, err := a.n.Dial(t.Context(), stranger.l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	conn.Close()
	(<-stranger.in).Close()
}
