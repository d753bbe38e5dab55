package fleet

import (
	"errors"
	"fmt"
	"strings"

	"k8s.io/apimachinery/pkg/types"

	"felix.dev/felix/broker/admin"
)

// UnreachableError reports that no broker of a cluster responded, or that no request was sent. A retry may succeed.
type UnreachableError struct {
	Broker   types.NamespacedName
	Attempts []Attempt // failed attempts, in order
	Because  error     // why no request was sent, or nil
}

// Attempt is a failed request to one pod.
type Attempt struct {
	Pod string
	Err error
}

// Error lists only the first few attempts, because all pods usually fail for the same reason.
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

// Unwrap returns Because and the error of each attempt.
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

// IsUnreachable reports whether err is or wraps an *UnreachableError.
func IsUnreachable(err error) bool {
	_, ok := errors.AsType[*UnreachableError](err)
	return ok
}

// isBrokerSpecific reports whether an error may affect only the responding broker, so that another broker is worth
// trying.
func isBrokerSpecific(e *admin.Error) bool {
	switch e.Code {
	case admin.CodeDraining, admin.CodeNoLeader, admin.CodeOverloaded, admin.CodeShardUnavailable, admin.CodeInternal,
		admin.CodeStorage, admin.CodeUnauthenticated:
		return true
	default:
		return false
	}
}
