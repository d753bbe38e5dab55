package tcpmux

import (
	"crypto/tls"
	"errors"
	"net"
	"syscall"
	"testing"
)

type exhaustedListener struct {
	net.Listener
	failures int
}

func (l *exhaustedListener) Accept() (net.Conn, error) {
	if l.failures--; l.failures < 0 {
		return nil, net.ErrClosed
	}
	return nil, syscall.EMFILE
}

func TestRepeatedAcceptErrorIsReportedOnce(t *testing.T) {
	var got []error
	NewListener(&exhaustedListener{failures: 3}, &tls.Config{}, &Config{OnAcceptError: func(err error) { got = append(got, err) }}, nil).Wait()
	if len(got) != 1 || !errors.Is(got[0], syscall.EMFILE) {
		t.Errorf("reported %v", got)
	}
}
