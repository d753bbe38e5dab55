package main

import (
	"errors"
	"fmt"
	"io"
	"regexp"
	"strings"
)

// search runs consecutive seeds.
type search struct {
	first, count uint64
	out          io.Writer
	// run runs a seed with a bug, or with none if the name is empty.
	run func(f finder, bug string, seed uint64) (result, error)
}

type result struct {
	failed bool
	output string
}

// findAll requires each bug to be found by its finder.
func (s *search) findAll(bugs []bug) (failures error) {
	var finders []finder
	names := map[finder][]string{}
	for _, b := range bugs {
		if names[b.foundBy] == nil {
			finders = append(finders, b.foundBy)
		}
		names[b.foundBy] = append(names[b.foundBy], b.name)
	}
	for _, f := range finders {
		seeds := *s
		if !f.explores {
			seeds.first, seeds.count = 1, 1
		}
		failures = errors.Join(failures, seeds.find(f, names[f]))
	}
	return failures
}

// find runs each seed without a bug first, and then with each remaining bug whose code that run has reached.
func (s *search) find(f finder, names []string) (failures error) {
	for seed := s.first; seed-s.first < s.count && len(names) > 0; seed++ {
		output, err := s.pass(f, seed)
		if errors.Is(err, errSeedFails) {
			failures = errors.Join(failures, err)
			continue
		}
		if err == nil {
			names, err = s.tryBugs(f, names, seed, output)
		}
		if err != nil {
			return errors.Join(failures, err)
		}
	}
	if len(names) > 0 {
		return errors.Join(failures, fmt.Errorf("%s: %d seeds from %d did not find %v", f.test, s.count, s.first, names))
	}
	return failures
}

// tryBugs returns the bugs that a seed does not find. control is the seed's output without a bug.
func (s *search) tryBugs(f finder, names []string, seed uint64, control string) (missed []string, err error) {
	for _, name := range names {
		var r result
		if strings.Contains(control, reachedPrefix+name+"\n") {
			if r, err = s.run(f, name, seed); err != nil {
				return nil, err
			}
		}
		switch why := cause(r.output); {
		case r.failed && guardTimeout.MatchString(why):
			fmt.Fprintf(s.out, "  seed %d timed out with %s before any check failed: %.240s\n", seed, name, why)
			missed = append(missed, name)
		case r.failed:
			fmt.Fprintf(s.out, "  found %s after %d seeds: %.240s\n", name, seed-s.first+1, why)
		default:
			missed = append(missed, name)
		}
	}
	return missed, nil
}

// passAll requires every seed to pass without a bug.
func (s *search) passAll() (failures error) {
	for i := range s.count {
		for _, f := range limitExplorers {
			_, err := s.pass(f, s.first+i)
			if failures = errors.Join(failures, err); err != nil && !errors.Is(err, errSeedFails) {
				return failures
			}
		}
	}
	return failures
}

var errSeedFails = errors.New("fails without a planted bug")

// pass runs a seed without a bug, and returns its output.
func (s *search) pass(f finder, seed uint64) (string, error) {
	r, err := s.run(f, "", seed)
	if err != nil {
		return "", err
	}
	if r.failed {
		fmt.Fprintf(s.out, "%s: seed %d fails: %s\n%s", f.test, seed, cause(r.output), r.output)
		return "", fmt.Errorf("%s: seed %d %w", f.test, seed, errSeedFails)
	}
	if !strings.Contains(r.output, "--- PASS: "+f.test+" (") {
		return "", fmt.Errorf("%s is skipped or matches no test in %s:\n%s", f.test, f.dir, r.output)
	}
	fmt.Fprintf(s.out, "%s: seed %d passes\n", f.test, seed)
	return r.output, nil
}

// failureMessage matches a panic, or a message of the test other than a step of the schedule, a group's status or FELIX_SEED.
// An error that begins with a time, as steps do, is recognized by its "want".
var failureMessage = regexp.MustCompile(`(?m)^(panic: .*| +\w+\.go:\d+: (.*\bwant |[^\d{F](.*:\n)?).*)`)

// guardTimeout matches the panics of the real-time limits of go test and testkit.Simulate, which a slow host can cause.
var guardTimeout = regexp.MustCompile(`^panic: (test timed out|\S+ the simulated clock has stopped)`)

// cause returns the first error in a failed seed's output.
func cause(failure string) string {
	return strings.Join(strings.Fields(failureMessage.FindString(failure)), " ")
}
