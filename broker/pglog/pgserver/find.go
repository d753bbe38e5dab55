package pgserver

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
)

// ErrNotInstalled says that there is no PostgreSQL on this machine.
var ErrNotInstalled = errors.New("pgserver: PostgreSQL is not installed (initdb and postgres not found): on Debian, run hack/need.sh postgres")

// Find is the folder with initdb and postgres: FELIX_POSTGRES_BIN, the newest that Debian
// has, or one of the PATH.
func Find() (string, error) {
	path := ""
	if found, err := exec.LookPath("initdb"); err == nil {
		path = filepath.Dir(found)
	}
	debian, err := filepath.Glob("/usr/lib/postgresql/*/bin")
	if err != nil {
		return "", err
	}
	version := func(dir string) int {
		n, _ := strconv.Atoi(filepath.Base(filepath.Dir(dir))) // 0 is the last resort
		return n
	}
	slices.SortFunc(debian, func(a, b string) int { return version(b) - version(a) })
	for _, dir := range slices.Concat([]string{os.Getenv("FELIX_POSTGRES_BIN")}, debian, []string{path}) {
		if dir == "" {
			continue
		}
		_, one := os.Stat(filepath.Join(dir, "initdb"))     //nolint:gosec // whoever starts a database for himself says where its programs are
		_, other := os.Stat(filepath.Join(dir, "postgres")) //nolint:gosec // likewise
		if one == nil && other == nil {
			return dir, nil
		}
	}
	return "", ErrNotInstalled
}
