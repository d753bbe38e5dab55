package felixbroker

import (
	"time"

	"k8s.io/apimachinery/pkg/api/meta"

	"felix.dev/felix/api/v1alpha1"
)

// Each read of an unwatched object costs an API request. These constants are the number of poll intervals between such
// reads while a FelixBroker is idle.
const (
	idlePolls = 60
	// bindingPolls applies to the ClusterRoleBinding. It is lower, because brokers cannot authenticate clients without
	// the binding.
	bindingPolls = 24
)

// pollState records a FelixBroker's last reads of unwatched objects. Only that FelixBroker's reconcile uses it.
type pollState struct {
	readAt map[string]time.Time
	// nodeAddresses caches the node addresses from the last time that the nodes were listed.
	nodeAddresses []string
	// volumeBindings caches the node affinity of the brokers' PersistentVolumes by name.
	volumeBindings map[string]volumeBinding
	// jobPodVersions records the resource versions of the Job pods when the Jobs were last read.
	jobPodVersions string
	// mirrorExpiry caches when the certificate for the mirror's source expires.
	mirrorExpiry time.Time
	// podsExistedAt is when the StatefulSet last had all of its pods.
	podsExistedAt time.Time
}

func (r *Reconciler) pollStateOf(b *v1alpha1.FelixBroker) *pollState {
	p := r.pollStates.get(b.UID)
	if p == nil {
		p = &pollState{readAt: map[string]time.Time{}}
		r.pollStates.set(b.UID, p)
	}
	return p
}

// readRecently reports whether b is idle and markRead was called for key within the given number of poll intervals.
func (r *Reconciler) readRecently(b *v1alpha1.FelixBroker, key string, polls int) bool {
	at, ok := r.pollStateOf(b).readAt[key]
	return ok && isIdle(b) && r.cfg.Clock.Since(at) < time.Duration(polls)*r.cfg.PollInterval
}

func (r *Reconciler) markRead(b *v1alpha1.FelixBroker, key string) {
	r.pollStateOf(b).readAt[key] = r.cfg.Clock.Now()
}

// isIdle reports whether the last reconcile of the current spec had nothing to do or found the FelixBroker paused.
func isIdle(b *v1alpha1.FelixBroker) bool {
	c := meta.FindStatusCondition(b.Status.Conditions, v1alpha1.ConditionProgressing)
	return c != nil && c.ObservedGeneration == b.Generation && (c.Reason == v1alpha1.ReasonComplete || c.Reason == v1alpha1.ReasonPaused)
}
