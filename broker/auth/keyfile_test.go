package auth

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/internal/testkit"
)

func TestSaveAndLoadKey(t *testing.T) {
	path := filepath.Join(t.TempDir(), "key.pem")
	key := newKey(t)
	if err := SaveKey(vfs.OS, path, key); err != nil {
		t.Fatal(err)
	}
	info, err := os.Stat(path)
	if err != nil {
		t.Fatal(err)
	}
	if got := info.Mode().Perm(); got != 0o600 {
		t.Errorf("got mode %o, want 600", got)
	}
	back, err := LoadKey(vfs.OS, path)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(back, key); diff != "" {
		t.Errorf("(-got +want):\n%s", diff)
	}
	if err := SaveKey(vfs.OS, path, newKey(t)); !errors.Is(err, fs.ErrExist) {
		t.Errorf("a key was replaced: %v", err)
	}
	if again, err := LoadKey(vfs.OS, path); err != nil || again.ID != key.ID {
		t.Errorf("got %v, %v", again.ID, err)
	}
}

func TestLoadKeyNamesTheFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "key.pem")
	if _, err := LoadKey(vfs.OS, path); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("got %v", err)
	}
	if err := os.WriteFile(path, []byte("no key"), 0o600); err != nil {
		t.Fatal(err)
	}
	_, err := LoadKey(vfs.OS, path)
	if err == nil || !filepath.IsAbs(err.Error()[:len(path)]) {
		t.Errorf("got %v, want the path in front", err)
	}
}

func TestKeyFilesSavedOnWindows(t *testing.T) {
	windows := func(b []byte, err error) []byte {
		testkit.Must(t, err)
		return []byte("\ufeff" + strings.ReplaceAll(string(b), "\n", "\r\n"))
	}
	key, path := newKey(t), filepath.Join(t.TempDir(), "key.pem")
	testkit.Must(t, os.WriteFile(path, windows(key.marshalPEM()), 0o600))
	if got, err := LoadKey(vfs.OS, path); err != nil || got.ID != key.ID {
		t.Errorf("private key: %v", err)
	}
	if set, err := ParseJWKS(windows(setOf(t, key).JWKS())); err != nil || !set.contains(key.Public().Public) {
		t.Errorf("key set: %v", err)
	}
}
