package house

import (
	"fmt"
	"slices"
	"strings"
)

// File length limits, in lines. A file above sourceLimit, or a test file above testLimit, fails the check. A source
// file above reviewLimit is only logged, and needs a justification in review.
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

// checkFileLengths returns the files that exceed their limit, and separately the other source files above reviewLimit.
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
