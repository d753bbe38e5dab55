package freeport

import (
	"net"
	"runtime"
	"testing"
)

func TestReservedPortIsBindableAndNotReissued(t *testing.T) {
	addr, err := Reserve()
	if err != nil {
		t.Fatal(err)
	}
	runtime.GC()
	if next, err := reserveFrom(int(addr.Port()) - firstPort); err != nil || next == addr {
		t.Errorf("second reservation from %v = %v, %v; want another port", addr, next, err)
	}
	if err := probe(addr); err != nil {
		t.Errorf("bind the reserved port: %v", err)
	}
}

func TestPortOfAnotherProgramIsSkipped(t *testing.T) {
	addr, err := Reserve()
	if err != nil {
		t.Fatal(err)
	}
	l, err := net.Listen("tcp4", addr.String())
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	i := int(addr.Port()) - firstPort
	locks[i].Load().Close()
	if next, err := reserveFrom(i); err != nil || next == addr {
		t.Errorf("reservation from %v = %v, %v; want another port", addr, next, err)
	}
}

func TestPortThatBrowsersBlockIsSkipped(t *testing.T) {
	if addr, err := reserveFrom(10_080 - firstPort); err != nil || addr.Port() == 10_080 {
		t.Errorf("reservation from port 10080 = %v, %v; want another port", addr, err)
	}
}
