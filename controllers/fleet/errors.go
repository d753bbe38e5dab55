package fleet

import (
	"errors"
	"fmt"
	"strings"

	"k8s.io/apimachinery/pkg/types"

	"felix.dev/felix/broker/admin"
)

// UnreachableError says that no broker of a cluster answered. A retry may help.
type UnreachableError struct {
	Broker   types.NamespacedName
	Attempts []Attempt // what came of each, in order
	Because  error     // why none was asked; nil: some were
}

// Attempt is one pod that was asked in vain.
type Attempt struct {
	Pod string
	Err error
}

// Error names the first attempts only: a hundred pods fail for one reason as a rule.
func (e *UnreachableError) Error() string {
	const shown = 3
	var b strings.Builder
	if e.Because != nil {
		return fmt.Sprintf("request to the brokers of %s was not sent: %v", e.Broker, e.Because)
	}
	fmt.Fprintf(&b, "no broker of %s responded", e.Broker)
	for i, a := range e.Attempts[:min(shown, len(e.Attempts))] {
		separator := "; "
		if i == 0 {
			separator = ": "
		}
		fmt.Fprintf(&b, "%s%s: %v", separator, a.Pod, a.Err)
	}
	if more := len(e.Attempts) - shown; more > 0 {
		fmt.Fprintf(&b, "; and %d more", more)
	}
	return b.String()
}

// Unwrap returns what came of each attempt.
func (e *UnreachableError) Unwrap() []error {
	errs := make([]error, 0, len(e.Attempts)+1)
	if e.Because != nil {
		errs = append(errs, e.Because)
	}
	for _, a := range e.Attempts {
		errs = append(errs, a.Err)
	}
	return errs
}

// IsUnreachable says whether no broker answered.
func IsUnreachable(err error) bool {
	_, ok := errors.AsType[*UnreachableError](err)
	return ok
}

// anotherMayKnow says whether an answer is this broker's own trouble, so that another may do better.
func anotherMayKnow(e *admin.Error) bool {
	switch e.Code {
	case admin.CodeDraining, admin.CodeNoLeader, admin.CodeOverloaded, admin.CodeShardUnavailable, admin.CodeInternal,
		admin.CodeStorage, admin.CodeUnauthenticated:
		return true
	default:
		return false
	}
}
