package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
)

// openRaw opens the -raw results file for appending. If keep is set, it returns the stored runs. Otherwise it truncates
// the file.
func openRaw(name string, keep bool) (*os.File, []result, error) {
	flags := os.O_RDWR | os.O_CREATE | os.O_APPEND
	if !keep {
		flags |= os.O_TRUNC
	}
	file, err := os.OpenFile(name, flags, 0o644)
	if err != nil {
		return nil, nil, err
	}
	var all []result
	for d := json.NewDecoder(file); ; {
		var r result
		switch err := d.Decode(&r); {
		case errors.Is(err, io.EOF):
			return file, all, nil
		case err != nil:
			return nil, nil, errors.Join(fmt.Errorf("%s: run %d: %w", name, len(all)+1, err), file.Close())
		}
		all = append(all, r)
	}
}

// dropSuperseded returns the results without those that precede their group's last Fresh result.
func dropSuperseded(all []result) []result {
	var kept []result
	for _, r := range all {
		if r.Fresh {
			kept = slices.DeleteFunc(kept, func(old result) bool { return old.Group == r.Group })
		}
		kept = append(kept, r)
	}
	return kept
}

// roundsDone returns the number of rounds that each group has results for.
func roundsDone(results []result) map[string]int {
	done := map[string]int{}
	for _, r := range results {
		done[r.Group] = max(done[r.Group], r.Round+1)
	}
	return done
}
