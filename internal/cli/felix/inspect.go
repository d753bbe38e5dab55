package felix

import (
	"encoding/hex"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/internal/copy/offline"
	"felix.dev/felix/internal/format/statelog"
	"felix.dev/felix/internal/text/term"
)

func (a *app) inspectCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "inspect DIR",
		Short: "Check logs on disk for corruption",
		Long: `Verify every record in the logs under DIR, without modifying them. DIR is a log directory or any parent, such as a
broker's data directory. Writes in progress can look like torn writes, so stop the broker for a reliable result.

  clean        no repair is needed
  repairable   the broker repairs the log on startup without losing acknowledged records, for example after a torn write
  refused      acknowledged data is corrupt; the broker serves the records before the corruption and rejects publishes
  incomplete   the log or some of its segments were removed from the data directory

The exit status is 0 if all logs are clean, 3 if the worst verdict is repairable, 4 if any verdict is refused or
incomplete, and 1 if a directory or file cannot be read.`,
		Example: "  felix inspect ./data\n  felix inspect ./data --segments\n  felix inspect ./data -o json | jq '.[] | select(.verdict != \"clean\")'",
		Args:    checkArgs(cobra.ExactArgs(1)),
	}
	output := outputFlag(cmd)
	segments := cmd.Flags().Bool("segments", false, "show every segment")
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		if dir, pid := findRunningBroker(args[0]); dir != "" {
			fmt.Fprintln(a.env.Stderr, a.style().Warn(fmt.Sprintf("a broker%s is using %s: writes in progress may be reported as torn", pid, dir)))
		}
		logs, err := a.inspectTree(args[0])
		if err != nil {
			return fmt.Errorf("inspect: %w", err)
		}
		if len(logs) == 0 {
			return fmt.Errorf("inspect %s: no logs found", args[0])
		}
		if output.value != "table" {
			if err := printAs(a.env.Stdout, output.value, logs, nil); err != nil {
				return err
			}
		} else if err := a.printInspected(logs, *segments); err != nil {
			return err
		}
		status := exitOK
		for i := range logs {
			status = max(status, verdictStatus[logs[i].Verdict])
		}
		if status != exitOK {
			return &statusError{status}
		}
		return nil
	}
	return cmd
}

// verdictStatus maps the verdicts other than clean to exit statuses.
var verdictStatus = map[string]int{
	seglog.VerdictRepairable.String(): exitRepairable, seglog.VerdictRefused.String(): exitRefused, verdictIncomplete: exitRefused,
}

// inspectTree checks the data directories and logs at and below root.
func (a *app) inspectTree(root string) (logs []inspectedLog, err error) {
	if info, err := os.Stat(root); err == nil && !info.IsDir() {
		return nil, usagef("%s is a file; specify its directory", root)
	}
	if offline.IsDataDir(root) {
		return a.inspectDataDir(root)
	}
	entries, err := os.ReadDir(root)
	if err != nil {
		return nil, err
	}
	isLog := slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return !e.IsDir() && isSegment(e.Name()) })
	if isLog {
		report, err := seglog.Inspect(vfs.OS, root)
		if err != nil {
			return nil, err
		}
		log := newInspectedLog(filepath.Clean(root), report)
		if err := log.addState(statelog.Dir{FS: vfs.OS, Shard: root}.Scan(nil, func([]seglog.Record) error { return nil })); err != nil {
			return nil, err
		}
		logs = append(logs, log)
	}
	for _, e := range entries {
		if e.IsDir() && e.Name() != "lost+found" && (!isLog || e.Name() != statelog.DirName) {
			below, err := a.inspectTree(filepath.Join(root, e.Name()))
			if err != nil {
				return nil, err
			}
			logs = append(logs, below...)
		}
	}
	return logs, nil
}

// isSegment reports whether name has the form of a segment file name: twenty digits and ".log".
func isSegment(name string) bool {
	digits, ok := strings.CutSuffix(name, ".log")
	return ok && len(digits) == 20 && strings.Trim(digits, "0123456789") == ""
}

// inspectedLog is the JSON form of a log in `felix inspect`.
type inspectedLog struct {
	Dir          string             `json:"dir"`
	Verdict      string             `json:"verdict"`
	Incarnation  string             `json:"incarnation"`
	OldestOffset uint64             `json:"oldest_offset"`
	NextOffset   uint64             `json:"next_offset"`
	Batches      uint64             `json:"batches"`
	Bytes        int64              `json:"bytes"`
	Problem      string             `json:"problem,omitempty"`
	Notes        []string           `json:"notes,omitempty"`
	Segments     []inspectedSegment `json:"segments"`
	// StateKeys counts the keys of the shard's state by table.
	StateKeys map[string]int `json:"state_keys,omitempty"`
}

type inspectedSegment struct {
	BaseOffset uint64    `json:"base_offset"`
	NextOffset uint64    `json:"next_offset"`
	Batches    uint64    `json:"batches"`
	Hidden     uint64    `json:"hidden,omitempty"`
	Bytes      int64     `json:"bytes"`
	FileBytes  int64     `json:"file_bytes"`
	Oldest     time.Time `json:"oldest,omitzero"`
	Newest     time.Time `json:"newest,omitzero"`
	IndexOK    bool      `json:"index_ok"`
	StateOK    bool      `json:"state_ok"`
	Problem    string    `json:"problem,omitempty"`
}

func newInspectedLog(dir string, r seglog.Report) inspectedLog {
	log := inspectedLog{
		Dir: dir, Verdict: r.Verdict.String(), Incarnation: hex.EncodeToString(r.Incarnation[:]), OldestOffset: r.Oldest, NextOffset: r.Next,
		Batches: r.Records, Bytes: r.Bytes, Problem: problemText(r.Problem), Notes: r.Notes, Segments: []inspectedSegment{},
	}
	for _, s := range r.Segments {
		log.Segments = append(log.Segments, inspectedSegment{
			BaseOffset: s.Base, NextOffset: s.Next, Batches: s.Records, Hidden: s.Hidden, Bytes: s.Bytes, FileBytes: s.FileBytes,
			Oldest: s.Oldest, Newest: s.Newest, IndexOK: s.IndexOK, StateOK: s.StateOK, Problem: problemText(s.Problem),
		})
	}
	return log
}

func problemText(p *seglog.Problem) string {
	if p == nil {
		return ""
	}
	return p.String()
}

func (a *app) printInspected(logs []inspectedLog, segments bool) error {
	style := term.NewStyle(a.env.Stdout, a.env.Sources.Getenv)
	// The long directory name comes last, so that the other columns fit a narrow terminal.
	t := term.NewTable("VERDICT", ">OLDEST", ">NEXT", ">BATCHES", ">SIZE", ">SEGMENTS", "LOG")
	for _, l := range logs {
		t.Row(term.Painted(paintVerdict(style, l.Verdict)), l.OldestOffset, l.NextOffset, l.Batches, term.Bytes(uint64(l.Bytes)), len(l.Segments), l.Dir)
	}
	if err := t.Write(a.env.Stdout); err != nil {
		return err
	}
	for _, l := range logs {
		if l.Problem == "" {
			continue
		}
		if _, err := fmt.Fprintf(a.env.Stdout, "\n%s is %s: %s\n", l.Dir, l.Verdict, l.Problem); err != nil {
			return err
		}
	}
	for _, l := range logs {
		for _, note := range l.Notes {
			fmt.Fprintf(a.env.Stderr, "%s: %s\n", l.Dir, note)
		}
	}
	if !segments {
		return nil
	}
	for _, l := range logs {
		t := term.NewTable(">FROM", ">TO", ">BATCHES", ">SIZE", ">FILE", "NEWEST", "INDEX", "STATE", "?PROBLEM")
		for _, s := range l.Segments {
			newest := "-"
			if !s.Newest.IsZero() {
				newest = s.Newest.Format(time.RFC3339)
			}
			t.Row(s.BaseOffset, s.NextOffset, s.Batches, term.Bytes(uint64(s.Bytes)), term.Bytes(uint64(s.FileBytes)), newest, okOrDash(s.IndexOK), okOrDash(s.StateOK), s.Problem)
		}
		if _, err := fmt.Fprintf(a.env.Stdout, "\n%s\n", l.Dir); err != nil {
			return err
		}
		if err := t.Write(a.env.Stdout); err != nil {
			return err
		}
	}
	return nil
}

func paintVerdict(style term.Style, verdict string) string {
	switch verdict {
	case seglog.VerdictClean.String():
		return style.Good(verdict)
	case seglog.VerdictRepairable.String():
		return style.Warn(verdict)
	}
	return style.Bad(verdict)
}

func okOrDash(ok bool) string {
	if ok {
		return "ok"
	}
	return "-"
}
