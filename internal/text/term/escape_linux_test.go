package term

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"felix.dev/felix/internal/testkit"
)

func openTerminal(t *testing.T) (screen, terminal *os.File) {
	t.Helper()
	screen, err := os.OpenFile("/dev/ptmx", os.O_RDWR, 0)
	testkit.Must(t, err)
	t.Cleanup(func() { screen.Close() })
	testkit.Must(t, unix.IoctlSetPointerInt(int(screen.Fd()), unix.TIOCSPTLCK, 0))
	n, err := unix.IoctlGetInt(int(screen.Fd()), unix.TIOCGPTN)
	testkit.Must(t, err)
	terminal, err = os.OpenFile(fmt.Sprint("/dev/pts/", n), os.O_RDWR|unix.O_NOCTTY, 0)
	testkit.Must(t, err)
	t.Cleanup(func() { terminal.Close() })
	return screen, terminal
}

func TestControlCharactersAreEscapedOnlyOnATerminal(t *testing.T) {
	const data, escaped = "é\t\x1b[2J\r\x7f\u009b\u202e\x9b\n", "é\t" + `\u001b[2J\u000d\u007f\u009b\u202e\x9b` + "\r\n"
	for name, write := range map[string]func(io.Writer){
		"Escaping": func(w io.Writer) { fmt.Fprint(Escaping(w), data) },
		"Buffered": func(w io.Writer) {
			b := NewBuffered(w)
			fmt.Fprint(b, data)
			testkit.Must(t, b.Flush())
		},
	} {
		var pipe strings.Builder
		if write(&pipe); pipe.String() != data {
			t.Errorf("%s wrote %q to a pipe, want %q", name, pipe.String(), data)
		}
		screen, terminal := openTerminal(t)
		write(terminal)
		if got, err := bufio.NewReader(screen).ReadString('\n'); got != escaped {
			t.Errorf("%s wrote %q to a terminal (error %v), want %q", name, got, err, escaped)
		}
	}
}
