package felixbroker

import (
	"context"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/controllers/fleet"
	"felix.dev/felix/controllers/status"
)

// finalizeAndReport returns the FelixBroker's new status. If status.Finalization reports that it is due, it also
// finalizes the brokers' format version, after which the upgrade cannot be rolled back.
func (r *Reconciler) finalizeAndReport(ctx context.Context, b *v1alpha1.FelixBroker, o *outcome) v1alpha1.FelixBrokerStatus {
	observed := o.observation(b, r.cfg.Clock.Now())
	s := status.Broker(b, observed)
	upgrades, ok := o.cluster.(fleet.Upgrades)
	if _, due := status.Finalization(b, &observed, s.Conditions); !due || !ok {
		return s
	}
	// Read the FelixBroker from the API server, because finalizing cannot be undone and the cache may not show a
	// rollback that was just requested.
	var live v1alpha1.FelixBroker
	err := r.cfg.Live.Get(ctx, client.ObjectKeyFromObject(b), &live)
	if err != nil || live.Generation != b.Generation {
		logIncomplete(ctx, err)
		return s
	}
	v, err := upgrades.Finalize(ctx, "felix-operator")
	if err != nil {
		o.addError(fmt.Errorf("finalize the upgrade: %w", err))
		return status.Broker(b, o.observation(b, observed.Now))
	}
	r.recordEvent(b, corev1.EventTypeNormal, "Finalized", fmt.Sprintf("finalized format version %d; earlier releases can no longer start", v.Finalized))
	s.Format = &v1alpha1.FormatStatus{Finalized: int32(v.Finalized), Supported: int32(v.Supported)}
	return s
}
