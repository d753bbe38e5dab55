package chart

import (
	"regexp"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// TestEveryAlertIsExplained: docs/operations/alerts.md has a heading for each alert of the chart, and for no other.
func TestEveryAlertIsExplained(t *testing.T) {
	names := func(pattern, file string) []string {
		var all []string
		for _, m := range regexp.MustCompile(pattern).FindAllStringSubmatch(read(t, root+file), -1) {
			all = append(all, m[1])
		}
		slices.Sort(all)
		return all
	}
	alerts := names(`(?m)^ +- alert: (\w+)$`, "/charts/felix/files/alerts.yaml")
	headings := names(`(?m)^### (Felix\w+)$`, "/docs/operations/alerts.md")
	if diff := cmp.Diff(alerts, headings); len(alerts) == 0 || diff != "" {
		t.Errorf("alerts (-of the chart +docs/operations/alerts.md):\n%s", diff)
	}
}
