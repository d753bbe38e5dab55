package decide

import "fmt"

// Refusal is a permanent error that explains why an action is not allowed and what to do instead.
type Refusal struct{ Why, Instead string }

// Error returns the reason and the remedy on one line.
func (r *Refusal) Error() string {
	if r.Instead == "" {
		return r.Why
	}
	return r.Why + "; " + r.Instead
}

func refuse(instead, format string, args ...any) error {
	return &Refusal{Why: fmt.Sprintf(format, args...), Instead: instead}
}
