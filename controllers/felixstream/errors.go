package felixstream

import (
	"errors"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/controllers/fleet"
	"felix.dev/felix/controllers/status"
)

// unavailable converts a failed request into a condition. It omits connection errors, whose changing addresses and
// ports would cause a status write on every reconcile.
func unavailable(b *v1alpha1.FelixBroker, err error) *status.StreamProblem {
	answer, answered := errors.AsType[*admin.Error](err)
	switch {
	case answered:
		return stop(v1alpha1.ReasonBrokerNotReady, "FelixBroker %s: %s", b.Name, answer.Message)
	case fleet.IsUnreachable(err):
		return stop(v1alpha1.ReasonBrokerNotReady, "the brokers of FelixBroker %s are unreachable", b.Name)
	case apierrors.IsNotFound(err):
		return stop(v1alpha1.ReasonBrokerNotReady, "the operator's client certificate for FelixBroker %s has not been issued yet", b.Name)
	default:
		return stop(v1alpha1.ReasonBrokerNotReady, "cannot call the admin API of FelixBroker %s", b.Name)
	}
}

// callError classifies the error of a mutating admin API call.
type verdict struct {
	problem *status.StreamProblem
	// stale reports that the stream was deleted, created or given another owner since it was observed.
	gone bool
	// permanent reports that retrying cannot succeed until the spec or the cluster changes.
	final bool
}

func classifyError(b *v1alpha1.FelixBroker, err error) verdict {
	answer, answered := errors.AsType[*admin.Error](err)
	if !answered {
		return verdict{problem: unavailable(b, err)}
	}
	if answer.Detail != nil && answer.Detail.Reason == "not_finalized" { // not permanent, because finalizing the upgrade resolves it without a spec change
		return verdict{problem: stop(v1alpha1.ReasonFailed, "the brokers rejected the request: %s", answer.Message)}
	}
	switch answer.Code {
	case admin.CodeNotFound, admin.CodeConflict, admin.CodeAlreadyExists:
		return verdict{problem: stop(v1alpha1.ReasonApplying, "the stream was modified concurrently: %s", answer.Message), gone: true}
	case admin.CodeInvalidRequest:
		return verdict{problem: stop(v1alpha1.ReasonInvalid, "the brokers rejected the request: %s", answer.Message), final: true}
	case admin.CodeRefused, admin.CodeLimitExceeded, admin.CodeForbidden:
		return verdict{problem: stop(v1alpha1.ReasonFailed, "the brokers rejected the request: %s", answer.Message), final: true}
	default:
		return verdict{problem: unavailable(b, err)}
	}
}
