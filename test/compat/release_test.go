//go:build compat

package compat

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"testing"

	"felix.dev/felix/test/internal/proc"
)

const (
	module        = "felix.dev/felix"
	releaseCommit = "bd82a1befeeb3ebe48a82e3b60664651ccfe1c48"
	// releaseVersion is stamped into the released binary, so that the cluster status tells the two builds apart.
	releaseVersion = "released"
)

// buildEnv matches the Makefile, so that all builds share the build cache.
var buildEnv = []string{"CGO_ENABLED=0", "GOFLAGS=-buildvcs=false -trimpath", "GOWORK=off"}

// build is a source tree and the felix binary built from it.
type build struct{ dir, felix string }

var released, current build

func TestMain(m *testing.M) {
	if err := prepareBuilds(context.Background()); err != nil {
		fmt.Fprintln(os.Stderr, "compat:", err)
		os.Exit(1)
	}
	m.Run()
}

func prepareBuilds(ctx context.Context) error {
	root, err := filepath.Abs("../..")
	if err != nil {
		return err
	}
	current = build{dir: root, felix: filepath.Join(root, "bin", "felix")}
	if released.dir, err = cached("src", func(path string) error { return extractRelease(ctx, path) }); err != nil {
		return err
	}
	if _, err := os.Stat(current.felix); err != nil {
		return fmt.Errorf("run 'make build' first: %w", err)
	}
	released.felix, err = cached("felix-"+runtime.GOOS+"-"+runtime.GOARCH, func(path string) error {
		_, err := proc.Runner{Dir: released.dir, Env: buildEnv}.Try(ctx,
			"go", "build", "-ldflags", "-s -w -X main.version="+releaseVersion, "-o", path, "./cmd/felix")
		return err
	})
	return err
}

func extractRelease(ctx context.Context, dir string) error {
	repo := proc.Runner{Dir: current.dir}
	if _, err := repo.Try(ctx, "git", "archive", "--output", dir+".tar", releaseCommit); err != nil {
		return fmt.Errorf("cannot read released commit %.7s; in a shallow clone, run 'git fetch --unshallow': %w", releaseCommit, err)
	}
	if err := os.Mkdir(dir, 0o755); err != nil {
		return err
	}
	_, err := repo.Try(ctx, "tar", "-xf", dir+".tar", "-C", dir)
	return err
}

// cached returns the path of a file or directory derived from the release, calling create if it is missing.
// The result is renamed into place, so interrupted and concurrent runs never see a partial one.
func cached(name string, create func(path string) error) (path string, err error) {
	dir := os.Getenv("XDG_CACHE_HOME")
	if dir == "" {
		home, err := os.UserHomeDir()
		if err != nil {
			return "", err
		}
		dir = filepath.Join(home, ".cache")
	}
	dir = filepath.Join(dir, "felix", "compat", releaseCommit[:12])
	path = filepath.Join(dir, name)
	if _, err := os.Stat(path); err == nil {
		return path, nil
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return "", err
	}
	staging, err := os.MkdirTemp(dir, "staging")
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(staging)) }()
	if err := create(filepath.Join(staging, name)); err != nil {
		return "", err
	}
	if err := os.Rename(filepath.Join(staging, name), path); err != nil && !errors.Is(err, os.ErrExist) {
		return "", err
	}
	return path, nil
}

// checkKept reports each released item that the current build lacks. Additions are allowed.
func checkKept(t *testing.T, before, after []string) {
	t.Helper()
	if len(before) == 0 {
		t.Fatal("found nothing to compare in the release")
	}
	before = slices.Compact(slices.Sorted(slices.Values(before)))
	for _, item := range before {
		if !slices.Contains(after, item) {
			t.Errorf("removed or changed: %s", item)
		}
	}
	t.Logf("compared %d items", len(before))
}
