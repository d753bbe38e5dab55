package newcomer

import (
	"regexp"
	"strings"
)

// ellipsis stands for omitted text in a page's output. On a line of its own, it stands for any number of lines.
const ellipsis = "…"

var (
	// changing matches what differs in every run: times, durations and random IDs.
	changing = regexp.MustCompile(`\d{4}-\d\d-\d\d[T ]\d\d:\d\d:\d\d(\.\d+)?(Z|[+-]\d\d:\d\d)?|\b(\d+(\.\d+)?(h|ms|m|s|µs))+\b|\b[0-9a-f]{32}\b`)
	number   = regexp.MustCompile(`\d+([.,]\d+)*`)
)

// Shows reports whether printed is the output that the page shows for the block. Spacing and blank lines may differ.
func (b Block) Shows(printed string) bool {
	pattern := regexp.QuoteMeta(b.normalize(b.Output))
	pattern = regexp.MustCompile("(?m)^"+ellipsis+"\n").ReplaceAllLiteralString(pattern, `(.*\n)*`)
	return regexp.MustCompile("^" + strings.ReplaceAll(pattern, ellipsis, ".*") + "$").MatchString(b.normalize(printed))
}

func (b Block) normalize(text string) string {
	text = changing.ReplaceAllString(strings.ToValidUTF8(text, "?"), "#")
	if b.Varies {
		text = number.ReplaceAllString(text, "#")
	}
	var out strings.Builder
	for line := range strings.Lines(text) {
		if words := strings.Fields(line); len(words) > 0 {
			out.WriteString(strings.Join(words, " ") + "\n")
		}
	}
	return out.String()
}
