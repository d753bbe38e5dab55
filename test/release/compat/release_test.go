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
	"sync"
	"testing"

	"felix.dev/felix/internal/testkit/proc"
)

const (
	module = "felix.dev/felix"
	// releaseVersion is stamped into the released binaries, so that the cluster status tells them from the current one.
	releaseVersion = "released"
)

// buildEnv matches the Makefile, so that all builds share the build cache.
var buildEnv = []string{"CGO_ENABLED=0", "GOFLAGS=-buildvcs=false -trimpath " + os.Getenv("GOFLAGS"), "GOWORK=off"}

// toolchain is part of the name of each compiled file in the cache.
var toolchain = runtime.Version() + "-" + runtime.GOOS + "-" + runtime.GOARCH

// build is a source tree and the felix binary built from it.
type build struct {
	commit string // empty for the working tree
	// recordsOnly is set for a release without record metadata, consumer groups, caches, commits, trims, backups and
	// forced recovery.
	recordsOnly bool
	format      int // the highest format version that a release supports

	dir, felix string

	loadOnce sync.Once
	packages packageSet
	loadErr  error
}

// releases lists the released commits, oldest first.
var releases = []*build{
	{commit: "bd82a1befeeb3ebe48a82e3b60664651ccfe1c48", recordsOnly: true, format: 4},
	{commit: "eedd08985e80e7a1a9fd1a513da65ca7a9c5312a", format: 6},
	{commit: "6f55db56ebf412ab69c57103dbdf20f9cee6d347", format: 7},
	{commit: "02bde36111d84659bd7fa4fd132f2e3dd3238f34", format: 8},
}

var current = &build{}

// releasesFrom returns the releases that support a format version.
func releasesFrom(format int) []*build {
	return slices.DeleteFunc(slices.Clone(releases), func(b *build) bool { return b.format < format })
}

// forEachRelease runs test as a parallel subtest for every release.
func forEachRelease(t *testing.T, test func(t *testing.T, released *build)) {
	t.Helper()
	forEach(t, releases, test)
}

// forEachStatefulRelease is like forEachRelease, but omits the releases that store only records.
func forEachStatefulRelease(t *testing.T, test func(t *testing.T, released *build)) {
	t.Helper()
	forEach(t, slices.DeleteFunc(slices.Clone(releases), func(b *build) bool { return b.recordsOnly }), test)
}

func forEach(t *testing.T, builds []*build, test func(t *testing.T, released *build)) {
	t.Helper()
	for _, released := range builds {
		t.Run(released.commit[:7], func(t *testing.T) {
			t.Parallel()
			test(t, released)
		})
	}
}

func TestMain(m *testing.M) {
	if err := prepareBuilds(context.Background()); err != nil {
		fmt.Fprintln(os.Stderr, "compat:", err)
		os.Exit(1)
	}
	m.Run()
}

func prepareBuilds(ctx context.Context) error {
	root, err := filepath.Abs("../../..")
	if err != nil {
		return err
	}
	current.dir, current.felix = root, filepath.Join(root, "bin", "felix")
	if _, err := os.Stat(current.felix); err != nil {
		return fmt.Errorf("run 'make build' first: %w", err)
	}
	errs := make([]error, len(releases))
	var wg sync.WaitGroup
	for i, released := range releases {
		wg.Go(func() { errs[i] = released.prepare(ctx) })
	}
	wg.Wait()
	return errors.Join(errs...)
}

// prepare extracts and compiles a release, unless it is cached.
func (b *build) prepare(ctx context.Context) (err error) {
	if b.dir, err = b.cached("src", func(path string) error { return b.extract(ctx, path) }); err != nil {
		return err
	}
	b.felix, err = b.cached("felix-"+toolchain, func(path string) error {
		_, err := proc.Runner{Dir: b.dir, Env: buildEnv}.Try(ctx,
			"go", "build", "-ldflags", "-s -w -X main.version="+releaseVersion, "-o", path, "./cmd/felix")
		return err
	})
	return err
}

func (b *build) extract(ctx context.Context, dir string) error {
	repo := proc.Runner{Dir: current.dir}
	if _, err := repo.Try(ctx, "git", "archive", "--output", dir+".tar", b.commit); err != nil {
		return fmt.Errorf("cannot read released commit %.7s; in a shallow clone, run 'git fetch --unshallow': %w", b.commit, err)
	}
	if err := os.Mkdir(dir, 0o755); err != nil {
		return err
	}
	_, err := repo.Try(ctx, "tar", "-xf", dir+".tar", "-C", dir)
	return err
}

// cached returns the path of a file or directory derived from the release, calling create if it is missing.
// The result is renamed into place, so interrupted and concurrent runs never see a partial one.
func (b *build) cached(name string, create func(path string) error) (path string, err error) {
	dir := os.Getenv("XDG_CACHE_HOME")
	if dir == "" {
		home, err := os.UserHomeDir()
		if err != nil {
			return "", err
		}
		dir = filepath.Join(home, ".cache")
	}
	dir = filepath.Join(dir, "felix", "compat", b.commit[:12])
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
