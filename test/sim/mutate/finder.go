package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// finder is the test that must fail with a bug, and pass without it.
type finder struct {
	dir, test string
	explores  bool // whether it runs over many seeds
}

// explorer returns an explorer of test/sim.
func explorer(test string) finder { return finder{dir: "test/sim", test: test, explores: true} }

// scripted returns a test or subtest that runs once, with the default seed. dir is its package, such as "broker/quorum".
func scripted(dir, test string) finder { return finder{dir: dir, test: test} }

// validate returns an error unless the package declares the test. Only a run shows whether a subtest exists.
func (f finder) validate(root string) error {
	files, err := filepath.Glob(filepath.Join(root, f.dir, "*_test.go"))
	if err != nil {
		return err
	}
	function, _, _ := strings.Cut(f.test, "/")
	for _, file := range files {
		source, err := os.ReadFile(file)
		if err != nil || strings.Contains(string(source), "\nfunc "+function+"(t *testing.T)") {
			return err
		}
	}
	return fmt.Errorf("%s has no test %s; update the table in test/sim/mutate", f.dir, function)
}
