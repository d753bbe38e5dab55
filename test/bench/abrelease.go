package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"felix.dev/felix/test/release/release"
)

// findRelease returns the released commit with the given prefix. The name "release" selects the newest one.
func findRelease(name string) (commit string, ok bool) {
	if name == "release" {
		return release.All[len(release.All)-1].Commit, true
	}
	for _, r := range release.All {
		if len(name) >= len("1234567") && strings.HasPrefix(r.Commit, name) {
			return r.Commit, true
		}
	}
	return "", false
}

// runRelease prints the path of a release's cached binary, or nothing if the argument names no release. It must run in
// the repository.
func runRelease(ctx context.Context, args []string, out io.Writer) error {
	if len(args) != 1 {
		return &usageError{errors.New(`release: want one commit, or "release" for the newest`)}
	}
	commit, ok := findRelease(args[0])
	if !ok {
		return nil
	}
	_, binary, err := release.Build(ctx, ".", commit)
	if err == nil {
		fmt.Fprintln(out, binary)
	}
	return err
}
