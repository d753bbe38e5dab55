package house

import (
	"fmt"
	"slices"
	"strings"
)

// File length limits, in lines. A source file longer than reviewLimit needs a justification in review.
const (
	reviewLimit  = 600
	sourceLimit  = 1000
	testLimit    = 1500
	generatedTag = "// Code generated "
)

type goFile struct {
	path      string
	lines     int
	generated bool
}

// checkFileLengths returns the files that exceed their limit, and the source files that only exceed reviewLimit.
func checkFileLengths(files []goFile) (failed, listed []string) {
	for _, f := range files {
		limit := sourceLimit
		if strings.HasSuffix(f.path, "_test.go") {
			limit = testLimit
		}
		switch {
		case f.generated:
		case f.lines > limit:
			failed = append(failed, fmt.Sprintf("%s has %d lines, the limit is %d", f.path, f.lines, limit))
		case f.lines > reviewLimit && limit == sourceLimit:
			listed = append(listed, fmt.Sprintf("%s has %d lines", f.path, f.lines))
		}
	}
	slices.Sort(failed)
	slices.Sort(listed)
	return failed, listed
}
