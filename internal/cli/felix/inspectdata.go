package felix

import (
	"errors"
	"fmt"
	"io/fs"

	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/internal/copy/offline"
	"felix.dev/felix/internal/format/shardstate"
	"felix.dev/felix/internal/format/statelog"
)

// verdictIncomplete is the verdict of a log whose files were removed.
const verdictIncomplete = "incomplete"

// inspectDataDir checks the logs that a broker would open in a data directory.
func (a *app) inspectDataDir(root string) ([]inspectedLog, error) {
	dir, err := offline.Open(root)
	if err != nil {
		return nil, err
	}
	defer dir.Close()
	var logs []inspectedLog
	for _, f := range dir.Faults {
		if errors.Is(f.Err, fs.ErrPermission) {
			return nil, f.Err
		}
		log := newInspectedLog(f.Path, seglog.Report{Verdict: seglog.VerdictRefused})
		log.Problem = oneLine(f.Err)
		logs = append(logs, log)
	}
	for _, s := range dir.Shards {
		if s.Stray {
			fmt.Fprintf(a.env.Stderr, "%s: ignored, because it belongs to no stream in the catalog\n", s.Dir)
			continue
		}
		report, err := seglog.Inspect(vfs.OS, s.Dir)
		if err != nil && (s.Loss == nil || !errors.Is(err, fs.ErrNotExist)) {
			return nil, err
		}
		log := newInspectedLog(s.Dir, report)
		switch {
		case s.Loss != nil && s.Loss.Replicated && s.Loss.EndLost:
			log.Verdict, log.Problem = verdictIncomplete, s.Loss.Reason+"; the broker fetches the records from another replica"
		case s.Loss != nil && (s.Loss.EndLost || report.Verdict != seglog.VerdictRefused):
			log.Verdict, log.Problem = verdictIncomplete, s.Loss.Reason
		case log.Incarnation != s.Incarnation && report.Verdict != seglog.VerdictRefused:
			log.Verdict, log.Problem = seglog.VerdictRefused.String(), "the segments belong to another stream, incarnation "+log.Incarnation
		}
		log.Incarnation = s.Incarnation
		if err := log.addState(dir.State(&s)); err != nil {
			return nil, err
		}
		logs = append(logs, log)
	}
	return logs, nil
}

// addState adds a shard's state key counts to log. If err indicates lost or corrupt state, addState records it in the
// verdict. It returns any other error.
func (log *inspectedLog) addState(state *shardstate.State, err error) error {
	if err != nil && !statelog.Lost(err) {
		return err
	}
	if err != nil && verdictStatus[log.Verdict] != exitRefused {
		log.Verdict, log.Problem = seglog.VerdictRefused.String(), oneLine(err)
	}
	log.StateKeys = make(map[string]int)
	for t := range shardstate.Tables {
		if n := state.Len(t); n > 0 {
			log.StateKeys[t.String()] = n
		}
	}
	return nil
}
