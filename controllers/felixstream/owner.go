package felixstream

import (
	"fmt"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/broker/admin"
)

// decideAdoption returns the decision for an existing stream that this FelixStream does not own.
func take(s *situation, d decision) decision {
	me, owner, name := ownerOf(s.stream), s.actual.Spec.Owner, wireName(s.stream)
	// An owner with the same namespace and name is a deleted predecessor, because two such objects cannot coexist.
	returns := owner.Namespace == me.Namespace && owner.Name == me.Name
	if !returns && s.stream.Spec.AdoptionPolicy != v1alpha1.AdoptionAdopt {
		d.stopped = stop(v1alpha1.ReasonAlreadyExists, "stream %s already exists (%s); set adoptionPolicy to Adopt to manage it with this FelixStream",
			name, whose(owner))
		return d
	}
	want := wanted(s.stream)
	if never := impossible(want, s.actual.Spec); never != "" {
		d.stopped = stop(v1alpha1.ReasonAlreadyExists, "stream %s already exists and cannot be adopted: it has %s", name, never)
		return d
	}
	if what := unsupported(s.stream); what != "" {
		d.stopped = stop(v1alpha1.ReasonNotSupported, "%s is not supported", what)
		return d
	}
	change, _ := difference(want, s.actual.Spec)
	change.Owner = &me
	change.If = admin.StreamCondition{Incarnation: s.actual.Incarnation, Owner: &owner}
	d.call, d.change = callUpdate, change
	d.event = &pendingEvent{
		reason: "StreamAdopted", action: "Adopt",
		text: fmt.Sprintf("adopted stream %s (%s) and its records; it was %s", name, s.actual.Incarnation, whose(owner)),
	}
	return d
}

// describeOwner formats a stream's owner for a message.
func whose(owner admin.Owner) string {
	if owner == (admin.Owner{}) {
		return "not owned by any FelixStream"
	}
	return fmt.Sprintf("owned by FelixStream %s/%s", owner.Namespace, owner.Name)
}
