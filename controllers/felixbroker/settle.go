package felixbroker

import (
	"context"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/controllers/fleet"
	"felix.dev/felix/controllers/status"
)

// settledStatus retries up to maxSettleRetries times, at most settlePause apart, then returns the last status it read.
const (
	maxSettleRetries = 8
	settlePause      = 250 * time.Millisecond
)

// settledStatus reads the cluster's status. If a healthy cluster seems to be changing a leader, it reads the status
// again after a pause, so that routine leader balancing does not turn the conditions False and cause warnings.
func (r *Reconciler) settledStatus(ctx context.Context, b *v1alpha1.FelixBroker, cluster fleet.Cluster) (admin.ClusterStatus, error) {
	healthy := meta.IsStatusConditionTrue(b.Status.Conditions, v1alpha1.ConditionHealthy)
	for reads := 0; ; reads++ {
		current, err := cluster.ClusterStatus(ctx)
		if err != nil || !healthy || reads == maxSettleRetries || !status.MayBeChangingLeader(&current) {
			return current, err
		}
		select {
		case <-time.After(min(settlePause, r.cfg.PollInterval/(2*maxSettleRetries))):
		case <-ctx.Done():
			return current, nil
		}
	}
}
