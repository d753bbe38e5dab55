package catalog

import (
	"errors"
	"fmt"
	"regexp"
)

// Owner identifies the Kubernetes object, such as a FelixStream, that manages a stream. The zero value means that the
// stream is unmanaged. It is unrelated to a shard's owner, and does not affect how the stream is served.
type Owner struct {
	Namespace string `json:"namespace,omitempty"`
	Name      string `json:"name,omitempty"`
	UID       string `json:"uid,omitempty"` // changes if the object is deleted and recreated
}

var ownerPattern = regexp.MustCompile(`^[A-Za-z0-9]([-A-Za-z0-9.]{0,251}[A-Za-z0-9])?$`)

// Validate returns an error unless the owner is zero or all of its fields are valid.
func (o Owner) Validate() error {
	if o == (Owner{}) {
		return nil
	}
	for _, part := range []struct{ field, value string }{{"namespace", o.Namespace}, {"name", o.Name}, {"uid", o.UID}} {
		if !ownerPattern.MatchString(part.value) {
			return fmt.Errorf("owner: %s %.40q: must be 1 to 253 letters, digits, dashes and dots", part.field, part.value)
		}
	}
	return nil
}

// String returns "namespace/name (uid)".
func (o Owner) String() string {
	if o == (Owner{}) {
		return "no owner"
	}
	return o.Namespace + "/" + o.Name + " (" + o.UID + ")"
}

// Condition is a precondition for changing a stream. It is checked when the change is applied, not when it is proposed.
// A change therefore fails with ErrConflict if a concurrent change through any broker has invalidated its precondition.
type Condition struct {
	Incarnation string `json:"incarnation,omitempty"` // empty matches any incarnation
	Owner       *Owner `json:"owner,omitempty"`       // nil matches any owner; a zero Owner matches only an unowned stream
	// Compaction, unless nil, must equal the stream's settings. It requires command version 8.
	Compaction *Compaction `json:"compaction,omitempty"`
	// MirrorEpoch, unless nil, must equal Mirror.Epoch, which rises with each change of the role. It requires command
	// version 9.
	MirrorEpoch *uint64 `json:"mirror_epoch,omitempty"`
}

// ErrConflict means that a stream does not satisfy a Condition.
var ErrConflict = errors.New("the stream does not match the request's precondition")

// Holds returns nil if e satisfies the condition, and otherwise an ErrConflict that names the mismatch.
func (c Condition) Holds(e *Entry) error {
	switch {
	case c.Incarnation != "" && c.Incarnation != e.Incarnation:
		return fmt.Errorf("%w: its incarnation is %s", ErrConflict, e.Incarnation)
	case c.Owner != nil && *c.Owner != e.Owner:
		return fmt.Errorf("%w: it belongs to %s", ErrConflict, e.Owner)
	case c.Compaction != nil && c.Compaction.normalized() != e.Spec.Compaction:
		return fmt.Errorf("%w: its compaction settings have changed; check them and try again", ErrConflict)
	case c.MirrorEpoch != nil && *c.MirrorEpoch != e.Mirror.Epoch:
		return e.Mirror.epochConflict(*c.MirrorEpoch)
	}
	return nil
}

func usesRoleCondition(cmd Command) bool {
	update, _ := cmd.(UpdateStream)
	seal, _ := cmd.(SealStream)
	return update.Change.If.MirrorEpoch != nil || seal.If.MirrorEpoch != nil
}
