package decide

import (
	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/broker/admin"
)

// Finalize returns a *Refusal if the release does not support finalization or a rollout is pending. A pending rollout
// may be a rollback, and the brokers cannot detect it, because they check only the versions that are running.
func Finalize(b *v1alpha1.FelixBroker, c *admin.ClusterStatus) error {
	switch s := &b.Status; {
	case c.Format == nil:
		return refuse("upgrade spec.image and wait for the rollout", "broker %s runs a release without finalization", c.Asked)
	case s.ObservedGeneration < b.Generation:
		return refuse("check that the operator is running, and try again", "the operator has not processed the latest spec")
	case s.UpdatedReplicas < s.Replicas:
		return refuse("wait for the rollout to complete", "only %d of %d pods run the current pod template", s.UpdatedReplicas, s.Replicas)
	}
	return nil
}
