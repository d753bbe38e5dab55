package decide

import (
	"fmt"

	"k8s.io/apimachinery/pkg/api/meta"

	"felix.dev/felix/api/v1alpha1"
)

// Change is a merge patch of a FelixBroker with a message for the user. Patch is nil if nothing needs to change.
type Change struct {
	Patch   map[string]any
	Message string
}

func specPatch(fields map[string]any) map[string]any { return map[string]any{"spec": fields} }

func stateOf(b *v1alpha1.FelixBroker) v1alpha1.State {
	if b.Spec.State == "" {
		return v1alpha1.StateReconcile
	}
	return b.Spec.State
}

// State returns the change that sets spec.state to Paused or Hibernated. It returns a *Refusal if hibernation would
// lose data because the brokers have no persistent volumes.
func State(b *v1alpha1.FelixBroker, want v1alpha1.State) (Change, error) {
	have := stateOf(b)
	if have == want {
		return Change{Message: fmt.Sprintf("%s/%s is already %s", b.Namespace, b.Name, stateLabels[want])}, nil
	}
	if want == v1alpha1.StateReconcile {
		return Change{}, refuse("", "use 'kubectl felix resume' or 'kubectl felix wake' to return to state Reconcile")
	}
	message := map[v1alpha1.State]string{
		v1alpha1.StatePaused: "paused reconciliation of %s/%s; running brokers keep serving clients",
		v1alpha1.StateHibernated: "the brokers of %s/%s are being stopped; their volumes are retained. " +
			"Clients cannot publish or subscribe until you run 'kubectl felix wake'",
	}
	text := fmt.Sprintf(message[want], b.Namespace, b.Name)
	if want == v1alpha1.StateHibernated && !b.HasStorage() && !b.IsRelay() {
		return Change{}, refuse("delete the FelixBroker, or lower spec.replicas",
			"cannot hibernate %s/%s: it has no persistent volumes, so its streams and records would be lost", b.Namespace, b.Name)
	}
	return Change{Patch: specPatch(map[string]any{"state": want}), Message: text}, nil
}

// Hibernated reports whether all broker pods have terminated. status.replicas includes terminating pods.
func Hibernated(b *v1alpha1.FelixBroker) (progress string, done bool, err error) {
	c := meta.FindStatusCondition(b.Status.Conditions, v1alpha1.ConditionProgressing)
	switch {
	case stateOf(b) != v1alpha1.StateHibernated:
		return "", false, refuse("", "hibernation of %s/%s was cancelled: spec.state is now %s", b.Namespace, b.Name, stateOf(b))
	case c == nil || b.Status.ObservedGeneration < b.Generation:
		return "waiting for the operator", false, nil
	case b.Status.Replicas > 0:
		return fmt.Sprintf("broker pods remaining: %d", b.Status.Replicas), false, nil
	}
	// Hibernation is not complete while the reason is Hibernating (the StatefulSet may still have replicas) or Failed
	// (the operator could not count the pods).
	return c.Message, c.Reason != v1alpha1.ReasonHibernating && c.Reason != v1alpha1.ReasonFailed, nil
}

// Leave returns the change that ends the given state, Paused or Hibernated, by setting spec.state to Reconcile. It
// returns a *Refusal if the FelixBroker is in the other of those two states. The resume command therefore does not wake
// hibernated brokers, and the wake command does not end a pause.
func Leave(b *v1alpha1.FelixBroker, from v1alpha1.State) (Change, error) {
	switch have := stateOf(b); have {
	case v1alpha1.StateReconcile:
		return Change{Message: fmt.Sprintf("%s/%s is not %s", b.Namespace, b.Name, stateLabels[from])}, nil
	case from:
	default:
		return Change{}, refuse("use '"+leaveCommands[have]+"'", "%s/%s is %s, not %s", b.Namespace, b.Name, stateLabels[have], stateLabels[from])
	}
	message := "resumed reconciliation of %s/%s"
	if from == v1alpha1.StateHibernated {
		message = "the brokers of %s/%s are being started"
	}
	return Change{Patch: specPatch(map[string]any{"state": v1alpha1.StateReconcile}), Message: fmt.Sprintf(message, b.Namespace, b.Name)}, nil
}

var (
	stateLabels   = map[v1alpha1.State]string{v1alpha1.StatePaused: "paused", v1alpha1.StateHibernated: "hibernated", v1alpha1.StateReconcile: "awake"}
	leaveCommands = map[v1alpha1.State]string{v1alpha1.StatePaused: "kubectl felix resume", v1alpha1.StateHibernated: "kubectl felix wake"}
)
