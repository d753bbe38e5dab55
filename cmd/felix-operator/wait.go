package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"felix.dev/felix/api/v1alpha1"
)

// differsPrefix starts the state of a reconciled object that does not match its spec.
const differsPrefix = "it differs from its spec: "

var errStalled = errors.New("stalled")

// poll reads an applied object's status once. It prints each new state, so that the log has the cause even if Helm's
// timeout expires first.
func (o applyOptions) poll(ctx context.Context, c client.Reader, ch *change, deadline time.Time, out io.Writer) {
	state, done, err := readProgress(ctx, c, ch)
	if err != nil {
		state = "cannot read its status: " + err.Error()
	}
	switch {
	case errors.Is(err, errStalled):
		o.giveUp(ch, err, out)
	case done && strings.HasPrefix(state, differsPrefix):
		fmt.Fprintf(out, "%s reconciled: %s\n", objectName(ch.object), state)
		ch.phase = phaseDone
	case done:
		o.printProgress(out, objectName(ch.object)+" reconciled: "+state)
		ch.phase = phaseDone
	case !time.Now().Before(deadline):
		o.giveUp(ch, fmt.Errorf("not reconciled within %s: %s", o.wait, state), out)
	case state != ch.state:
		o.printProgress(out, objectName(ch.object)+": "+state)
		ch.state = state
	}
}

// giveUp stops waiting for an object. A rollback has restored the object by then, and only warns. If its hook failed, Helm
// would leave the release pending and reject the upgrade that repairs it.
func (o applyOptions) giveUp(ch *change, err error, out io.Writer) {
	if !o.unordered {
		ch.fail(err)
		return
	}
	fmt.Fprintf(out, "WARNING: %s was rolled back, but is %v\n", objectName(ch.object), err)
	ch.phase = phaseDone
}

func readLive(ctx context.Context, c client.Reader, object *unstructured.Unstructured) (*unstructured.Unstructured, error) {
	live := &unstructured.Unstructured{}
	live.SetGroupVersionKind(object.GroupVersionKind())
	return live, c.Get(ctx, client.ObjectKeyFromObject(object), live)
}

func specState(object *unstructured.Unstructured) v1alpha1.State {
	state, _, _ := unstructured.NestedString(object.Object, "spec", "state")
	return v1alpha1.State(state)
}

// readProgress interprets an object's Reconciling and Stalled conditions. Unlike kstatus, it does not also require
// Ready, which is False during hibernation.
func readProgress(ctx context.Context, c client.Reader, ch *change) (state string, done bool, err error) {
	live, err := readLive(ctx, c, ch.object)
	if err != nil {
		return "", false, err
	}
	// These states report Reconciling=False even if they interrupt a rollout.
	if s := specState(live); s != ch.appliedState && (s == v1alpha1.StatePaused || s == v1alpha1.StateHibernated) {
		return fmt.Sprintf("spec.state became %s during the rollout", s), false, nil
	}
	var fields struct {
		Status struct {
			Conditions []metav1.Condition `json:"conditions"`
		} `json:"status"`
	}
	if err := runtime.DefaultUnstructuredConverter.FromUnstructured(live.Object, &fields); err != nil {
		return "", false, err
	}
	current := slices.DeleteFunc(fields.Status.Conditions, func(c metav1.Condition) bool { return c.ObservedGeneration != live.GetGeneration() })
	if s := meta.FindStatusCondition(current, v1alpha1.ConditionStalled); s != nil && s.Status == metav1.ConditionTrue {
		return "", false, fmt.Errorf("%w (%s): %s", errStalled, s.Reason, s.Message)
	}
	if r := meta.FindStatusCondition(current, v1alpha1.ConditionReconciling); r != nil {
		done = r.Status == metav1.ConditionFalse
		if m := meta.FindStatusCondition(current, v1alpha1.ConditionMatchesSpec); done && m != nil && m.Status == metav1.ConditionFalse {
			return differsPrefix + m.Message, true, nil
		}
		return r.Message, done, nil
	}
	return "waiting for the operator to observe the spec", false, nil
}
