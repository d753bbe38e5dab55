package main

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
)

// runner compiles tests with an overlay, once for each package, and runs them.
type runner struct {
	dir      string            // for temporary files
	overlay  string            // the path of the overlay's index
	binaries map[string]string // by package directory
}

// run runs a seed in a process of its own, because a bug may cause a panic.
func (r *runner) run(ctx context.Context, f finder, bug string, seed uint64) (result, error) {
	binary, err := r.build(ctx, f.dir)
	if err != nil {
		return result{}, err
	}
	pattern := "^" + strings.ReplaceAll(regexp.QuoteMeta(f.test), "/", "$/^") + "$"
	cmd := exec.CommandContext(ctx, binary, "-test.run="+pattern, "-test.v", "-test.timeout=10m")
	cmd.Dir = f.dir
	cmd.Env = append(cmd.Environ(), bugVariable+"="+bug, fmt.Sprint("FELIX_SEED=", seed), "SIM_SEEDS=1", "TMPDIR="+r.dir)
	output, err := cmd.CombinedOutput()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok && exit.Exited() {
		return result{failed: true, output: string(output)}, nil
	}
	if err != nil {
		return result{}, fmt.Errorf("run %s with seed %d: %w", f.test, seed, err)
	}
	return result{output: string(output)}, nil
}

// build returns the path of a package's test binary.
func (r *runner) build(ctx context.Context, dir string) (string, error) {
	if binary, ok := r.binaries[dir]; ok {
		return binary, nil
	}
	binary := filepath.Join(r.dir, strings.ReplaceAll(dir, "/", "-")+".test")
	cmd := exec.CommandContext(ctx, "go", "test", "-c", "-vet=off", "-overlay", r.overlay, "-o", binary, "./"+dir)
	if output, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("compile the tests of %s: %w\n%s", dir, err, output)
	}
	r.binaries[dir] = binary
	return binary, nil
}
