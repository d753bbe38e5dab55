package history

import (
	"fmt"
	"strings"
)

// Kind identifies the guarantee that was violated.
type Kind string

// Kinds of violations.
const (
	Lost       Kind = "lost"        // an acknowledged record is missing
	Split      Kind = "split"       // two records at one offset
	Repeated   Kind = "repeated"    // one record at two offsets
	Reappeared Kind = "reappeared"  // a rejected record is stored
	Foreign    Kind = "foreign"     // a stored record was never published to this shard
	Early      Kind = "early"       // a record was delivered before its publish began
	Reordered  Kind = "reordered"   // the log contradicts a source's order or real-time order
	Hole       Kind = "hole"        // a subscriber missed a stored record
	Backwards  Kind = "backwards"   // a subscriber's offsets did not increase
	NotLinear  Kind = "not linear"  // the operations are not linearizable
	NotChecked Kind = "not checked" // the linearizability check timed out
)

// Violation describes one violated guarantee.
type Violation struct {
	Kind  Kind
	Shard Shard
	Text  string
}

// String formats the violation as one line.
func (v Violation) String() string { return fmt.Sprintf("%s: %s: %s", v.Shard, v.Kind, v.Text) }

// maxViolations limits the report, because one fault can cause many violations. Further violations are dropped.
const maxViolations = 64

type violationList struct{ list []Violation }

func (f *violationList) add(k Kind, s Shard, format string, args ...any) {
	if len(f.list) < maxViolations {
		f.list = append(f.list, Violation{k, s, fmt.Sprintf(format, args...)})
	}
}

// Report formats violations one per line. It returns "" if there are none.
func Report(list []Violation) string {
	lines := make([]string, len(list))
	for i, v := range list {
		lines[i] = v.String()
	}
	return strings.Join(lines, "\n")
}
