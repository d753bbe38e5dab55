package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
)

// search runs consecutive seeds.
type search struct {
	first, count uint64
	out          io.Writer
	// explore runs a seed with a bug, or with none if the name is empty.
	explore func(bug string, seed uint64) (result, error)
}

type result struct {
	failed bool
	output string
}

// findAll requires the explorer to find each of the named bugs. It runs each seed without a bug first, and then with
// each remaining bug whose code that run has reached.
func (s *search) findAll(names []string) (failures error) {
	for seed := s.first; seed-s.first < s.count && len(names) > 0; seed++ {
		output, err := s.pass(seed)
		if errors.Is(err, errSeedFails) {
			failures = errors.Join(failures, err)
			continue
		}
		if err == nil {
			names, err = s.tryBugs(names, seed, output)
		}
		if err != nil {
			return errors.Join(failures, err)
		}
	}
	if len(names) > 0 {
		return errors.Join(failures, fmt.Errorf("%d seeds from %d did not find %v", s.count, s.first, names))
	}
	return failures
}

// tryBugs returns the bugs that a seed does not find. control is the seed's output without a bug.
func (s *search) tryBugs(names []string, seed uint64, control string) (missed []string, err error) {
	for _, name := range names {
		var r result
		if strings.Contains(control, reachedPrefix+name+"\n") {
			if r, err = s.explore(name, seed); err != nil {
				return nil, err
			}
		}
		if r.failed {
			fmt.Fprintf(s.out, "  found %s after %d seeds: %.240s\n", name, seed-s.first+1, cause(r.output))
		} else {
			missed = append(missed, name)
		}
	}
	return missed, nil
}

// passAll requires every seed to pass without a bug.
func (s *search) passAll() (failures error) {
	for i := range s.count {
		_, err := s.pass(s.first + i)
		if failures = errors.Join(failures, err); err != nil && !errors.Is(err, errSeedFails) {
			break
		}
	}
	return failures
}

var errSeedFails = errors.New("fails without a planted bug")

// pass runs a seed without a bug, and returns its output.
func (s *search) pass(seed uint64) (string, error) {
	r, err := s.explore("", seed)
	if err != nil {
		return "", err
	}
	if r.failed {
		fmt.Fprintf(s.out, "seed %d fails: %s\n%s", seed, cause(r.output), r.output)
		return "", fmt.Errorf("seed %d %w", seed, errSeedFails)
	}
	fmt.Fprintf(s.out, "seed %d passes\n", seed)
	return r.output, nil
}

// explore runs a seed in a process of its own, because a bug may cause a panic.
func explore(ctx context.Context, binary, bug string, seed uint64) (result, error) {
	cmd := exec.CommandContext(ctx, binary, "-test.run=^TestExplore(Storage)?$", "-test.timeout=10m")
	cmd.Env = append(cmd.Environ(), bugVariable+"="+bug, fmt.Sprint("FELIX_SEED=", seed), "SIM_SEEDS=1", "TMPDIR="+filepath.Dir(binary))
	output, err := cmd.CombinedOutput()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok && exit.Exited() {
		return result{failed: true, output: string(output)}, nil
	}
	if err != nil {
		return result{}, fmt.Errorf("run seed %d: %w", seed, err)
	}
	return result{output: string(output)}, nil
}

// failureMessage matches a panic, or a message of the test other than a step of the schedule, a group's status or FELIX_SEED.
var failureMessage = regexp.MustCompile(`(?m)^(panic: .*| +\w+\.go:\d+: [^\d{F](.*:\n)?.*)`)

// cause returns the first error in a failed seed's output.
func cause(failure string) string {
	return strings.Join(strings.Fields(failureMessage.FindString(failure)), " ")
}
