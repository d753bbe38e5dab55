package catalog

import (
	"errors"
	"fmt"
	"regexp"
)

// Owner is the object that a stream is made for, somewhere outside: a FelixStream in
// Kubernetes. The zero Owner is nobody. It is no setting of the stream: who it is
// changes nothing about how the stream is served.
type Owner struct {
	Namespace string `json:"namespace,omitempty"`
	Name      string `json:"name,omitempty"`
	UID       string `json:"uid,omitempty"` // another one when the object was deleted and made again
}

// ownerPattern is what Kubernetes allows of names and of what it calls UIDs.
var ownerPattern = regexp.MustCompile(`^[A-Za-z0-9]([-A-Za-z0-9.]{0,251}[A-Za-z0-9])?$`)

// Validate refuses an owner that is neither nobody nor complete.
func (o Owner) Validate() error {
	if o == (Owner{}) {
		return nil
	}
	for _, part := range []struct{ what, is string }{{"namespace", o.Namespace}, {"name", o.Name}, {"uid", o.UID}} {
		if !ownerPattern.MatchString(part.is) {
			return fmt.Errorf("owner: %s %.40q: must be 1 to 253 letters, digits, dashes and dots", part.what, part.is)
		}
	}
	return nil
}

// String is "namespace/name (uid)".
func (o Owner) String() string {
	if o == (Owner{}) {
		return "no owner"
	}
	return o.Namespace + "/" + o.Name + " (" + o.UID + ")"
}

// Condition says which stream a change is for, beside its name. It is looked at when
// the change is applied, so that of two that exclude each other one is refused
// (ErrConflict), in whatever order and at whichever brokers they were asked for.
type Condition struct {
	Incarnation string `json:"incarnation,omitempty"` // empty: whichever lives
	Owner       *Owner `json:"owner,omitempty"`       // nil: whoever owns it; the zero Owner: nobody
}

// ErrConflict says that a stream is not the one that was meant: it is another owner's,
// or another incarnation.
var ErrConflict = errors.New("the stream does not match the request's precondition")

// Holds is ErrConflict of a stream that is another one than is meant, and says why.
func (c Condition) Holds(e *Entry) error {
	switch {
	case c.Incarnation != "" && c.Incarnation != e.Incarnation:
		return fmt.Errorf("%w: its incarnation is %s", ErrConflict, e.Incarnation)
	case c.Owner != nil && *c.Owner != e.Owner:
		return fmt.Errorf("%w: it belongs to %s", ErrConflict, e.Owner)
	}
	return nil
}
