package pglog

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"felix.dev/felix/internal/testkit"
)

func TestStatusRevealsNothingFromTheDSNFile(t *testing.T) {
	dir := t.TempDir()
	for dsn, want := range map[string]string{
		"postgres://secret:secret@" + testkit.FreeAddr(t) + "/secret":       "connection refused",
		"host=127.0.0.1 sslmode=verify-full sslrootcert=" + dir + "/secret": "TLS settings",
		"secret": ErrDSN.Error(),
	} {
		file := filepath.Join(t.TempDir(), "dsn")
		testkit.Must(t, os.WriteFile(file, []byte(dsn), 0o600))
		d := New(Config{})
		l := d.Open(StreamConfig{DSNFile: file, Stream: "s"})
		var got string
		testkit.Eventually(t, "the status and the note report "+want, func() bool {
			err, _ := l.Trouble()
			got = err.Error() + "\n" + d.Notes()[file]
			return strings.Count(got, want) >= 2
		})
		if strings.Contains(got, "secret") || strings.Contains(got, "127.0.0.1") {
			t.Errorf("the status for %q is %q, want no part of the file", dsn, got)
		}
		testkit.Must(t, l.Close())
	}
}
