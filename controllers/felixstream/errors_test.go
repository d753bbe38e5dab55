package felixstream

import (
	"errors"
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/controllers/fleet"
)

func TestClassifyError(t *testing.T) {
	noSecret := apierrors.NewNotFound(schema.GroupResource{Resource: "secrets"}, "metrics-operator-tls")
	for _, tc := range []struct {
		err    error
		reason string
		gone   bool
		final  bool
	}{
		{&admin.Error{Code: admin.CodeNotFound}, v1alpha1.ReasonApplying, true, false},
		{&admin.Error{Code: admin.CodeConflict}, v1alpha1.ReasonApplying, true, false},
		{&admin.Error{Code: admin.CodeAlreadyExists}, v1alpha1.ReasonApplying, true, false},
		{&admin.Error{Code: admin.CodeInvalidRequest}, v1alpha1.ReasonInvalid, false, true},
		{&admin.Error{Code: admin.CodeRefused}, v1alpha1.ReasonFailed, false, true},
		{&admin.Error{Code: admin.CodeLimitExceeded}, v1alpha1.ReasonFailed, false, true},
		{&admin.Error{Code: admin.CodeNoLeader}, v1alpha1.ReasonBrokerNotReady, false, false},
		{&fleet.UnreachableError{Broker: metrics}, v1alpha1.ReasonBrokerNotReady, false, false},
		{noSecret, v1alpha1.ReasonBrokerNotReady, false, false},
		{errors.New("x"), v1alpha1.ReasonBrokerNotReady, false, false},
	} {
		got := classifyError(newBroker(), tc.err)
		if got.problem.Reason != tc.reason || got.stale != tc.gone || got.permanent != tc.final || got.problem.Message == "" {
			t.Errorf("%v: got %s %q, gone %v, final %v", tc.err, got.problem.Reason, got.problem.Message, got.stale, got.permanent)
		}
	}
}

// Connection errors contain ephemeral ports, which must not change the message.
func TestErrorMessagesAreStable(t *testing.T) {
	var messages []string
	for _, port := range []string{"40001", "40002"} {
		err := &fleet.UnreachableError{Broker: metrics, Attempts: []fleet.Attempt{{Pod: "metrics-0", Err: errors.New("read 10.0.0.1:" + port)}}}
		messages = append(messages, unavailableProblem(newBroker(), err).Message)
	}
	if messages[0] != messages[1] {
		t.Errorf("got %q and %q", messages[0], messages[1])
	}
}
