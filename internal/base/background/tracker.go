package background

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"
)

const (
	// minDuration is the time that failed attempts must span before they are listed.
	minDuration = time.Minute
	// forgetAfter is the age of its last attempt at which a failure is removed.
	forgetAfter = 24 * time.Hour
	// maxSubjects limits the failures of one task. Further ones are ignored.
	maxSubjects   = 1024
	maxErrorBytes = 400
)

// Failure summarizes the failures of one task. Subject, Since and Error describe the oldest.
type Failure struct {
	Task    Task
	Count   int
	Subject string
	Since   time.Time
	Error   string
}

// streak is a series of failed attempts without a success.
type streak struct {
	first, last time.Time
	err         string
}

// Tracker stores the failures of one broker. The zero value is ready to use.
type Tracker struct {
	mu      sync.Mutex
	streaks map[Task]map[string]streak
}

// Forget removes all failures of a subject. It does nothing if t is nil.
func (t *Tracker) Forget(subject string) {
	for _, task := range Tasks() {
		t.Report(task, subject, nil)
	}
}

// Report records the outcome of one attempt at a task. The subject is a directory, a group or whatever the task works on.
// It does nothing if t is nil.
func (t *Tracker) Report(task Task, subject string, err error) {
	if t == nil {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if err == nil {
		delete(t.streaks[task], subject)
		return
	}
	if t.streaks == nil {
		t.streaks = map[Task]map[string]streak{}
	}
	if t.streaks[task] == nil {
		t.streaks[task] = map[string]streak{}
	}
	if s, known := t.streaks[task][subject]; known || len(t.streaks[task]) < maxSubjects {
		now, text := time.Now(), err.Error()
		text = strings.Clone(strings.ToValidUTF8(text[:min(len(text), maxErrorBytes)], ""))
		t.streaks[task][subject] = streak{cmp.Or(s.first, now), now, text}
	}
}

// Counts returns the Count of every task by name, including those that do not fail.
func (t *Tracker) Counts() map[string]int {
	counts := map[string]int{}
	for _, task := range Tasks() {
		counts[string(task)] = 0
	}
	for _, f := range t.Failing() {
		counts[string(f.Task)] = f.Count
	}
	return counts
}

// Failing returns the tasks whose attempts have failed for a minute or longer, in the order of Tasks.
func (t *Tracker) Failing() (failures []Failure) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, task := range Tasks() {
		f := Failure{Task: task}
		for _, subject := range slices.Sorted(maps.Keys(t.streaks[task])) {
			switch s := t.streaks[task][subject]; {
			case time.Since(s.last) > forgetAfter:
				delete(t.streaks[task], subject)
			case s.last.Sub(s.first) >= minDuration && time.Since(s.last) <= task.staleAfter():
				if f.Count++; f.Count == 1 || s.first.Before(f.Since) {
					f.Subject, f.Since, f.Error = subject, s.first, s.err
				}
			}
		}
		if f.Count > 0 {
			failures = append(failures, f)
		}
	}
	return failures
}
