package testkit

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"felix.dev/felix/internal/transport/freeport"
)

// FreeAddr returns a loopback address, free for UDP and TCP, that no other test receives while this process lives.
func FreeAddr(t testing.TB) string {
	t.Helper()
	addr, err := freeport.Reserve()
	if err != nil {
		t.Fatal(err)
	}
	return addr.String()
}

var loopbackAddr = regexp.MustCompile(`127\.0\.0\.1:\d+`)

// ReserveClusterPorts replaces the addresses that `felix dev-cluster --prepare` wrote under dir with those of FreeAddr.
// The command's own reservations end when it exits, so another test could take the port of a stopped broker.
func ReserveClusterPorts(t testing.TB, dir string) {
	t.Helper()
	configs, err := fs.Glob(os.DirFS(dir), "*/broker.yaml")
	Must(t, err)
	reserved := map[string]string{}
	for _, name := range append(configs, "context.yaml") {
		file := filepath.Join(dir, name)
		text := loopbackAddr.ReplaceAllStringFunc(string(ReadFile(t, file)), func(addr string) string {
			if reserved[addr] == "" {
				reserved[addr] = FreeAddr(t)
			}
			return reserved[addr]
		})
		Must(t, os.WriteFile(file, []byte(text), 0o600))
	}
}
