package sockerr

import (
	"errors"
	"io"
	"os"
	"syscall"
	"testing"
)

func TestErrorsAreClassifiedOnEachSystem(t *testing.T) {
	classes := map[string]class{"refused": refused, "reset": reset, "broken pipe": brokenPipe, "in use": addrInUse}
	for code, want := range map[syscall.Errno]struct{ linux, windows string }{
		syscall.ECONNREFUSED: {"refused", "refused"},
		syscall.ECONNRESET:   {"reset", "reset"},
		syscall.EPIPE:        {"broken pipe", "broken pipe"},
		syscall.EADDRINUSE:   {"in use", "in use"},

		64:    {windows: "reset"},
		1225:  {windows: "refused"},
		10048: {windows: "in use"},
		10053: {windows: "broken pipe"},
		10054: {windows: "reset"},
		10060: {}, // a timeout
		10061: {windows: "refused"},
	} {
		err := errors.Join(io.EOF, os.NewSyscallError("connect", code))
		for goos, wanted := range map[string]string{"linux": want.linux, "windows": want.windows} {
			for name, c := range classes {
				if got := c.matches(err, goos); got != (name == wanted) {
					t.Errorf("error %d on %s is %q: got %t, want %t", uintptr(code), goos, name, got, !got)
				}
			}
		}
	}
}
