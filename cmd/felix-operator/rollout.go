package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"felix.dev/felix/api/v1alpha1"
)

const brokerKind = "FelixBroker"

type phase int

const (
	phaseApplying phase = iota
	phaseWaiting        // applied, but not reconciled yet
	phaseDone
	phaseFailed
)

// change is the progress of one object.
type change struct {
	object *unstructured.Unstructured
	broker *change // must be done before the object is applied; nil if there is none
	phase  phase
	began  time.Time // of the first attempt to apply the object
	state  string    // last reported status
	err    error     // set in phaseFailed
}

func (ch *change) fail(err error) {
	ch.phase, ch.err = phaseFailed, fmt.Errorf("%s: %w", objectName(ch.object), err)
}

// planChanges returns a change for each object. If ordered is set, a stream or cache depends on its FelixBroker, because
// rolling back a failed upgrade cannot remove shards or restore expired records.
func planChanges(objects []unstructured.Unstructured, ordered bool) []*change {
	changes, brokers := make([]*change, len(objects)), map[client.ObjectKey]*change{}
	for i := range objects {
		changes[i] = &change{object: &objects[i]}
		if ordered && objects[i].GetKind() == brokerKind {
			brokers[client.ObjectKeyFromObject(&objects[i])] = changes[i]
		}
	}
	for _, ch := range changes {
		if name, found, _ := unstructured.NestedString(ch.object.Object, "spec", "brokerRef", "name"); found && ch.object.GetKind() != brokerKind {
			ch.broker = brokers[client.ObjectKey{Namespace: ch.object.GetNamespace(), Name: name}]
		}
	}
	return changes
}

// finished reports whether the outcome is known and nothing is left to apply. Waiting after a failure would only delay
// the rollback.
func finished(changes []*change) bool {
	has := func(p phase) bool {
		return slices.ContainsFunc(changes, func(ch *change) bool { return ch.phase == p })
	}
	return !has(phaseApplying) && (has(phaseFailed) || !has(phaseWaiting))
}

// rollOut advances all objects in rounds, so that one which fails or is slow blocks only its dependents. It returns
// every failure.
func (o applyOptions) rollOut(ctx context.Context, c client.Client, objects []unstructured.Unstructured, out io.Writer) error {
	changes, deadline := planChanges(objects, !o.unordered), time.Now().Add(o.wait)
	for {
		var failures []error
		for _, ch := range changes {
			o.advance(ctx, c, ch, deadline, out)
			failures = append(failures, ch.err)
		}
		if finished(changes) {
			return errors.Join(failures...)
		}
		// Helm's timeout may expire before the other objects finish.
		for _, ch := range changes {
			if ch.err != nil && ch.state != ch.err.Error() {
				ch.state = ch.err.Error()
				fmt.Fprintln(out, ch.state)
			}
		}
		select {
		case <-time.After(o.retryInterval):
		case <-ctx.Done():
			return errors.Join(append(failures, ctx.Err())...)
		}
	}
}

func (o applyOptions) advance(ctx context.Context, c client.Client, ch *change, deadline time.Time, out io.Writer) {
	ctx, cancel := context.WithTimeout(ctx, o.timeout)
	defer cancel()
	if ch.phase == phaseApplying {
		switch {
		case ch.broker == nil || ch.broker.phase == phaseDone:
			o.tryApply(ctx, c, ch, out)
		case ch.broker.phase == phaseFailed:
			ch.fail(fmt.Errorf("not applied, because %s failed", objectName(ch.broker.object)))
		}
	}
	switch {
	case ch.phase != phaseWaiting:
	case o.wait == 0 || ch.object.GroupVersionKind().Group != v1alpha1.GroupVersion.Group:
		ch.phase = phaseDone
	default:
		o.poll(ctx, c, ch, deadline, out)
	}
}
