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

var errWithheld = errors.New("not applied")

type phase int

const (
	phaseChecking phase = iota // has not passed its dry run yet
	phaseApplying
	phaseWaiting // applied, but not reconciled yet
	phaseDone
	phaseFailed
)

// change is the progress of one object.
type change struct {
	object *unstructured.Unstructured
	phase  phase
	began  time.Time // of the first attempt to apply the object
	state  string    // last reported status
	err    error     // set in phaseFailed

	ordered      bool           // subject to the dry run and to blocker
	appliedState v1alpha1.State // spec.state when the object was applied
	withheld     bool           // failed only because another change did

	requestedReplicas int64    // spec.replicas in the file, which keepIrreversible may raise in object
	keptSections      []string // a note for each section that keepEditedSections added to object
	notes             []string // how the last attempt departed from the file or changed the replica count
}

func (ch *change) fail(err error) {
	ch.phase, ch.err = phaseFailed, fmt.Errorf("%s: %w", objectName(ch.object), err)
}

func isFelix(object *unstructured.Unstructured) bool {
	return object.GroupVersionKind().Group == v1alpha1.GroupVersion.Group
}

// planChanges returns a change for each object. Only Felix objects are ordered, because their dry runs may need the
// others, such as CRDs.
func planChanges(objects []unstructured.Unstructured, ordered bool) []*change {
	changes := make([]*change, len(objects))
	for i := range objects {
		changes[i] = &change{object: &objects[i], phase: phaseApplying, requestedReplicas: requestedReplicas(&objects[i])}
		if ordered && isFelix(&objects[i]) {
			changes[i].ordered, changes[i].phase = true, phaseChecking
		}
	}
	return changes
}

// blocker returns a change that prevents applying ch, preferably a failed one, or nil if there is none. Streams and caches
// wait for every FelixBroker, because rolling back a failed upgrade cannot remove shards or restore expired records.
func (ch *change) blocker(changes []*change) (pending *change) {
	if !ch.ordered {
		return nil
	}
	for _, other := range changes {
		switch {
		case other.phase == phaseFailed && !other.withheld:
			return other
		case other.phase == phaseChecking,
			other.phase != phaseDone && other.object.GetKind() == brokerKind && ch.object.GetKind() != brokerKind:
			pending = other
		}
	}
	return pending
}

// finished reports whether the outcome is known and nothing is left to apply. Waiting after a failure would only delay
// the rollback.
func finished(changes []*change) bool {
	has := func(p phase) bool {
		return slices.ContainsFunc(changes, func(ch *change) bool { return ch.phase == p })
	}
	return !has(phaseChecking) && !has(phaseApplying) && (has(phaseFailed) || !has(phaseWaiting))
}

// rollOut advances all objects in rounds, so that one which fails or is slow blocks only its dependents. It returns
// every failure.
func (o applyOptions) rollOut(ctx context.Context, c client.Client, objects []unstructured.Unstructured, out io.Writer) error {
	changes, deadline := planChanges(objects, !o.unordered), time.Now().Add(o.wait)
	for {
		if err := o.awaitTurn(ctx, c); err != nil {
			return err
		}
		for _, ch := range changes {
			if ch.phase == phaseChecking {
				o.check(ctx, c, ch, out)
			}
		}
		var failures []error
		for _, ch := range changes {
			o.advance(ctx, c, ch, changes, deadline, out)
			failures = append(failures, ch.err)
		}
		if finished(changes) {
			return errors.Join(failures...)
		}
		// Helm's timeout may expire before the other objects finish.
		for _, ch := range changes {
			if ch.err != nil && ch.state != ch.err.Error() {
				ch.state = ch.err.Error()
				o.printProgress(out, ch.state)
			}
		}
		o.summary.reportWait(changes)
		select {
		case <-time.After(o.retryInterval):
		case <-ctx.Done():
			return errors.Join(append(failures, ctx.Err())...)
		}
	}
}

func (o applyOptions) check(ctx context.Context, c client.Client, ch *change, out io.Writer) {
	ctx, cancel := context.WithTimeout(ctx, o.timeout)
	defer cancel()
	o.tryApply(ctx, c, ch, out)
}

func (o applyOptions) advance(ctx context.Context, c client.Client, ch *change, changes []*change, deadline time.Time, out io.Writer) {
	ctx, cancel := context.WithTimeout(ctx, o.timeout)
	defer cancel()
	if ch.phase == phaseApplying {
		switch blocker := ch.blocker(changes); {
		case blocker == nil:
			o.tryApply(ctx, c, ch, out)
		case blocker.phase == phaseFailed:
			ch.withheld = true
			ch.fail(fmt.Errorf("%w, because %s failed", errWithheld, objectName(blocker.object)))
		}
	}
	switch {
	case ch.phase != phaseWaiting:
	case o.wait == 0 || !isFelix(ch.object):
		ch.phase = phaseDone
	default:
		o.poll(ctx, c, ch, deadline, out)
	}
}
