package pgserver

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
)

// ErrNotInstalled means that PostgreSQL was not found on this host.
var ErrNotInstalled = errors.New("pgserver: PostgreSQL is not installed (initdb and postgres not found): on Debian, run hack/need.sh postgres")

// Find returns the directory that contains initdb and postgres. It tries $FELIX_POSTGRES_BIN, Debian's installations
// from newest to oldest, and then PATH.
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
		n, _ := strconv.Atoi(filepath.Base(filepath.Dir(dir))) // a name that is not a number sorts last
		return n
	}
	slices.SortFunc(debian, func(a, b string) int { return version(b) - version(a) })
	for _, dir := range slices.Concat([]string{os.Getenv("FELIX_POSTGRES_BIN")}, debian, []string{path}) {
		if dir == "" {
			continue
		}
		_, initdbErr := os.Stat(filepath.Join(dir, "initdb"))     //nolint:gosec // the local user chooses the directory
		_, postgresErr := os.Stat(filepath.Join(dir, "postgres")) //nolint:gosec // the local user chooses the directory
		if initdbErr == nil && postgresErr == nil {
			return dir, nil
		}
	}
	return "", ErrNotInstalled
}
