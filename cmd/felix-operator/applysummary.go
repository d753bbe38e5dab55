package main

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"time"
)

// summaryVariable names the environment variable that replaces the log of apply with a summary.
const summaryVariable = "FELIX_APPLY_SUMMARY"

// waitReportDelay is shortly before the end of Helm's default timeout of five minutes.
const waitReportDelay = 270 * time.Second

// summary reduces the log of apply to one line. Helm 4 prints a hook's whole log as one quoted string, in which line breaks
// and double quotes are escaped. As an io.Writer, a summary collects one note for each call.
type summary struct {
	out          io.Writer
	began        time.Time
	notes        []string
	reportedWait bool
}

func (s *summary) Write(note []byte) (int, error) {
	s.notes = append(s.notes, string(note))
	return len(note), nil
}

// reportWait prints what a long rollout waits for, once, because Helm may time out before the result is known. s may be nil.
func (s *summary) reportWait(changes []*change) {
	if s == nil || s.reportedWait || time.Since(s.began) < waitReportDelay {
		return
	}
	s.reportedWait = true
	var waiting []string
	for _, ch := range changes {
		switch {
		case ch.phase == phaseWaiting:
			waiting = append(waiting, objectName(ch.object)+": "+ch.state)
		case ch.phase == phaseFailed && !ch.withheld:
			waiting = append(waiting, ch.err.Error())
		}
	}
	s.print("Still waiting: ", waiting)
}

// finish prints the result: every failure, the first object that was withheld because of one, and the notes.
func (s *summary) finish(err error) {
	if err == nil {
		s.print("", []string{"Applied"})
		return
	}
	all := []error{err}
	if joined, ok := err.(interface{ Unwrap() []error }); ok {
		all = joined.Unwrap()
	}
	var failures, withheld []string
	for _, err := range all {
		if errors.Is(err, errWithheld) {
			withheld = append(withheld, err.Error())
		} else {
			failures = append(failures, err.Error())
		}
	}
	if len(withheld) > 1 {
		withheld = []string{fmt.Sprintf("%s, and neither were %d more", withheld[0], len(withheld)-1)}
	}
	s.print("FAILED: ", append(failures, withheld...))
}

func (s *summary) print(prefix string, parts []string) {
	line := prefix + strings.Join(append(parts, s.notes...), " | ")
	s.notes = nil
	fmt.Fprintln(s.out, strings.ReplaceAll(strings.Join(strings.Fields(line), " "), `"`, "'"))
}

// printProgress prints a line that a summary omits.
func (o applyOptions) printProgress(out io.Writer, line string) {
	if o.summary == nil {
		fmt.Fprintln(out, line)
	}
}
