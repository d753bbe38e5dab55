package plan

import (
	"time"

	"k8s.io/apimachinery/pkg/api/resource"

	"felix.dev/felix/api/v1alpha1"
)

// Desired is what is wanted, of a spec and with its defaults.
type Desired struct {
	Replicas int32
	// ReplicationFactor is how many brokers are to hold each group, Voters how many are to vote in the metadata group.
	ReplicationFactor, Voters int32
	// StorageSize is nil for brokers that keep everything in memory.
	StorageSize *resource.Quantity
	// DeleteScaled says that the claim of a broker that has left goes too.
	DeleteScaled     bool
	Update           v1alpha1.UpdateType
	PerBrokerTimeout time.Duration
	State            v1alpha1.State
	// Survivor is the pod from which an accepted forced recovery is in progress, or "".
	Survivor string
}

// defaultTimeout is spec.updateStrategy.perBrokerTimeout where it is absent.
const defaultTimeout = 15 * time.Minute

// DesiredOf is what a spec wants.
func DesiredOf(b *v1alpha1.FelixBroker) Desired {
	d := Desired{
		Replicas: b.Replicas(), ReplicationFactor: b.ReplicationFactor(), Voters: b.Voters(),
		Update: b.Spec.UpdateStrategy.Type, PerBrokerTimeout: b.Spec.UpdateStrategy.PerBrokerTimeout.Duration,
		State: b.Spec.State,
	}
	if b.RecoveryPhase() == v1alpha1.OperationRunning {
		d.Survivor = b.Spec.Recovery.Survivor
	}
	if d.Update == "" {
		d.Update = v1alpha1.UpdateOrdered
	}
	if d.PerBrokerTimeout <= 0 {
		d.PerBrokerTimeout = defaultTimeout
	}
	if s := b.Spec.Storage; s != nil {
		d.StorageSize = &s.Size
		d.DeleteScaled = s.WhenScaled != v1alpha1.ClaimRetain
	}
	return d
}

// floor is the fewest brokers that can hold what is wanted.
func (d Desired) floor() int32 { return max(d.ReplicationFactor, d.Voters, 1) }
