//go:build e2e && linux

package e2e

import (
	"context"
	"fmt"
	"os"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// terminal opens a pseudo-terminal of 160 columns and 50 lines, and returns the user's end and the command's end.
func terminal(t *testing.T) (person, command *os.File) {
	t.Helper()
	person, err := os.OpenFile("/dev/ptmx", os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = person.Close() })
	if err := unix.IoctlSetPointerInt(int(person.Fd()), unix.TIOCSPTLCK, 0); err != nil {
		t.Fatal(err)
	}
	n, err := unix.IoctlGetInt(int(person.Fd()), unix.TIOCGPTN)
	if err != nil {
		t.Fatal(err)
	}
	if err := unix.IoctlSetWinsize(int(person.Fd()), unix.TIOCSWINSZ, &unix.Winsize{Row: 50, Col: 160}); err != nil {
		t.Fatal(err)
	}
	if command, err = os.OpenFile(fmt.Sprintf("/dev/pts/%d", n), os.O_RDWR|syscall.O_NOCTTY, 0); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = command.Close() })
	return person, command
}

// On a terminal, top refreshes until q or Ctrl-C.
func TestPluginTopLive(t *testing.T) {
	mustHave(t, os.Getenv("E2E_PLUGIN"), "E2E_PLUGIN")
	b := shared(t)
	for _, key := range []string{"q", "\x03"} {
		person, command := terminal(t)
		r := &running{cmd: b.pluginCommand(suiteCtx, "top", "--interval", "500ms")}
		r.cmd.Stdin, r.cmd.Stdout, r.cmd.Stderr = command, command, &r.errs
		r.cmd.Env = append(os.Environ(), "TERM=xterm-256color")
		r.cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
		if err := r.cmd.Start(); err != nil {
			t.Fatal(err)
		}
		_ = command.Close()
		go func() { // until the terminal is closed
			buffer := make([]byte, 4096)
			for {
				n, err := person.Read(buffer)
				_, _ = r.Write(buffer[:n])
				if err != nil {
					return
				}
			}
		}()
		eventually(t, time.Minute, "the live table", func(context.Context) error {
			return containsAll(r.printed(), "q to quit", b.name+"-0", b.name+"-2", "SUBSCRIBERS")
		})
		if _, err := person.WriteString(key); err != nil {
			t.Fatal(err)
		}
		if err := r.wait(t); err != nil {
			t.Errorf("top, after %q: %v, %s", key, err, &r.errs)
		}
	}
}
