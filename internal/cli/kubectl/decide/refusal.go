package decide

import "fmt"

// Refusal is a permanent error that explains why an action is not allowed and what to do instead.
type Refusal struct{ Reason, Remedy string }

// Error returns the reason and the remedy on one line.
func (r *Refusal) Error() string {
	if r.Remedy == "" {
		return r.Reason
	}
	return r.Reason + "; " + r.Remedy
}

func refuse(remedy, format string, args ...any) error {
	return &Refusal{Reason: fmt.Sprintf(format, args...), Remedy: remedy}
}
