package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"syscall"
)

func main() {
	var s search
	flag.Uint64Var(&s.first, "seed", 1, "the first seed")
	flag.Uint64Var(&s.count, "seeds", 100, "the number of seeds")
	flag.Parse()
	if err := run(&s, flag.Args()); err != nil {
		fmt.Fprintln(os.Stderr, "mutate:", err)
		os.Exit(1)
	}
}

func run(s *search, args []string) (err error) {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	changed := &overlay{root: ".", files: map[string]string{}}
	var check func() error
	switch {
	case slices.Equal(args, []string{"limits"}):
		check, err = s.passAll, changed.lower(limits)
	case len(args) > 0 && args[0] == "bugs":
		selected, unknown := selectBugs(args[1:])
		check, err = func() error { return s.findAll(selected) }, errors.Join(unknown, changed.plant(bugs))
	default:
		err = errors.New("usage: mutate [-seed N] [-seeds N] bugs [NAME...] | limits")
	}
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "felix-mutate-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	index, err := changed.write(dir)
	if err != nil {
		return err
	}
	s.out = os.Stdout
	tests := runner{dir: dir, overlay: index, binaries: map[string]string{}}
	s.run = func(f finder, bug string, seed uint64) (result, error) { return tests.run(ctx, f, bug, seed) }
	return check()
}

// selectBugs returns the named bugs. Without names, it returns all of them.
func selectBugs(names []string) ([]bug, error) {
	var all []string
	for _, b := range bugs {
		all = append(all, b.name)
	}
	if len(names) == 0 {
		return bugs, nil
	}
	for _, name := range names {
		if !slices.Contains(all, name) {
			return nil, fmt.Errorf("unknown bug %q; the bugs are %v", name, all)
		}
	}
	return slices.DeleteFunc(slices.Clone(bugs), func(b bug) bool { return !slices.Contains(names, b.name) }), nil
}
