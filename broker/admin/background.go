package admin

import (
	"fmt"
	"time"
)

// FailingTask is a kind of background work that has failed on a broker for a minute or longer.
type FailingTask struct {
	// Kind of work, such as raft_snapshot or retention.
	Task string `json:"task"`
	// Number of groups, shards or files for which it fails.
	Count int `json:"count"`
	// The group, shard or file that has failed longest.
	Subject string `json:"subject"`
	// Time of the subject's first failure.
	Since time.Time `json:"since"`
	// The subject's latest error.
	Error string `json:"error"`
}

// String describes the failure in one sentence.
func (f FailingTask) String() string {
	if f.Count > 1 {
		f.Subject += fmt.Sprintf(" and %d more", f.Count-1)
	}
	return fmt.Sprintf("%s has failed for %s since %s: %s", f.Task, f.Subject, f.Since.UTC().Format(time.RFC3339), f.Error)
}
