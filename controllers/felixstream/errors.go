package felixstream

import (
	"errors"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/controllers/fleet"
	"felix.dev/felix/controllers/status"
	"felix.dev/felix/internal/rules/oldbroker"
)

// unavailableProblem converts a failed request into a problem for the status. The message omits the text of connection
// errors, whose changing addresses and ports would cause a status write on every reconcile.
func unavailableProblem(b *v1alpha1.FelixBroker, err error) *status.StreamProblem {
	response, responded := errors.AsType[*admin.Error](err)
	switch {
	case responded:
		return newProblem(v1alpha1.ReasonBrokerNotReady, "FelixBroker %s: %s", b.Name, response.Message)
	case fleet.IsUnreachable(err):
		return newProblem(v1alpha1.ReasonBrokerNotReady, "the brokers of FelixBroker %s are unreachable", b.Name)
	case apierrors.IsNotFound(err):
		return newProblem(v1alpha1.ReasonBrokerNotReady, "the operator's client certificate for FelixBroker %s has not been issued yet", b.Name)
	default:
		return newProblem(v1alpha1.ReasonBrokerNotReady, "cannot call the admin API of FelixBroker %s", b.Name)
	}
}

// callError classifies the error of a mutating admin API call.
type callError struct {
	problem *status.StreamProblem
	// stale reports that the stream was deleted, created or given another owner since it was observed.
	stale bool
	// conflict reports that the stream exists and fails a precondition. It implies stale.
	conflict bool
	// permanent reports that retrying cannot succeed until the spec or the cluster changes.
	permanent bool
}

func classifyError(b *v1alpha1.FelixBroker, err error) callError {
	response, responded := errors.AsType[*admin.Error](err)
	if !responded {
		return callError{problem: unavailableProblem(b, err)}
	}
	// This rejection is not permanent, because finalizing the upgrade resolves it without a spec change.
	if isNotFinalized(response) {
		return callError{problem: newProblem(v1alpha1.ReasonFailed, "the brokers rejected the request: %s", response.Message)}
	}
	switch response.Code {
	case admin.CodeNotFound, admin.CodeConflict, admin.CodeAlreadyExists:
		return callError{
			problem: newProblem(v1alpha1.ReasonApplying, "the stream was modified concurrently: %s", response.Message),
			stale:   true, conflict: response.Code == admin.CodeConflict,
		}
	case admin.CodeInvalidRequest:
		return callError{problem: newProblem(v1alpha1.ReasonInvalid, "the brokers rejected the request: %s", response.Message), permanent: true}
	case admin.CodeRefused, admin.CodeLimitExceeded, admin.CodeForbidden:
		return callError{problem: newProblem(v1alpha1.ReasonFailed, "the brokers rejected the request: %s", response.Message), permanent: true}
	default:
		return callError{problem: unavailableProblem(b, err)}
	}
}

func isNotFinalized(e *admin.Error) bool {
	return e.Detail != nil && e.Detail.Reason == admin.ReasonNotFinalized
}

// lacksRoleConditions reports whether err shows that the brokers' release or format version cannot check a stream's role.
func lacksRoleConditions(err error) bool {
	e, ok := errors.AsType[*admin.Error](err)
	return ok && (isNotFinalized(e) || e.Code == admin.CodeInvalidRequest && oldbroker.RejectsField(e.Message, "mirror_epoch"))
}
