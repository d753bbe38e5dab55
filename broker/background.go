package broker

import (
	"strings"

	"felix.dev/felix/broker/admin"
)

// failingTasks returns the background work that keeps failing.
func (b *Broker) failingTasks() (tasks []admin.FailingTask) {
	for _, f := range b.background.Failing() {
		tasks = append(tasks, admin.FailingTask{Task: string(f.Task), Count: f.Count, Subject: f.Subject, Since: f.Since.UTC(), Error: f.Error})
	}
	return tasks
}

// backgroundCheck returns a check while background work keeps failing. The broker stays ready, because it still serves
// clients. The check omits subjects and errors, because probes need no token.
func (b *Broker) backgroundCheck() (admin.Check, bool) {
	var names []string
	for _, f := range b.background.Failing() {
		names = append(names, string(f.Task))
	}
	return admin.Check{Name: "background", Ready: true, Message: "background work keeps failing: " + strings.Join(names, ", ")}, len(names) > 0
}
