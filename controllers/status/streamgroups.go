package status

import (
	"maps"
	"slices"

	"felix.dev/felix/api/v1alpha1"
)

// maxRemovedGroups is the CRD's limit for status.removedGroups.
const maxRemovedGroups = 128

// GroupsObservation is the observed state of the consumer groups in a FelixStream's spec.
type GroupsObservation struct {
	// Confirmed has the settings that the brokers confirmed in this reconcile, by group name.
	Confirmed map[string]v1alpha1.ConsumerGroupStatus
	// Problem explains why a group differs from its entry, or is nil.
	Problem *StreamProblem
	// Released names the removed groups that have the default settings or no longer exist.
	Released []string
}

// groupStatuses returns the last confirmed settings of each group that is still in the spec. o may be nil.
func groupStatuses(s *v1alpha1.FelixStream, o *GroupsObservation) (out []v1alpha1.ConsumerGroupStatus) {
	latest := map[string]v1alpha1.ConsumerGroupStatus{}
	for _, g := range s.Status.Groups {
		latest[g.Name] = g
	}
	if o != nil {
		maps.Copy(latest, o.Confirmed)
	}
	for _, g := range s.ConsumerGroups() {
		if confirmed, ok := latest[g.Name]; ok {
			out = append(out, confirmed)
		}
	}
	return out
}

// RemovedGroups returns the groups that have left spec.groups and may still have the settings of their entries, most
// recently removed first. o may be nil.
func RemovedGroups(s *v1alpha1.FelixStream, o *GroupsObservation) (out []string) {
	var known []string
	for _, g := range s.Status.Groups {
		known = append(known, g.Name)
	}
	for _, name := range append(known, s.Status.RemovedGroups...) {
		listed := slices.ContainsFunc(s.ConsumerGroups(), func(g v1alpha1.ConsumerGroup) bool { return g.Name == name })
		if released := o != nil && slices.Contains(o.Released, name); !listed && !released && !slices.Contains(out, name) {
			out = append(out, name)
		}
	}
	return out[:min(len(out), maxRemovedGroups)]
}

// managesGroups reports whether the operator is responsible for the settings of any group.
func managesGroups(s *v1alpha1.FelixStream, o *GroupsObservation) bool {
	return len(s.ConsumerGroups()) > 0 || s.Spec.UnsetPolicy == v1alpha1.UnsetReset && len(RemovedGroups(s, o)) > 0
}
