package v1alpha1

import (
	"time"

	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// Default applies the CRD schema's defaults. Objects read from an API server already have them.
func (b *FelixBroker) Default() {
	s := &b.Spec
	setDefault(&s.Replicas, new(int32(defaultReplicas)))
	s.Delivery.setDefaults()
	if len(s.Listeners) == 0 {
		s.Listeners = []Listener{{Name: "quic", Port: 5000}}
	}
	for i := range s.Listeners {
		setDefault(&s.Listeners[i].Type, ListenerInternal)
		setDefault(&s.Listeners[i].ExternalTrafficPolicy, "Local")
	}
	if k := s.Kafka; k != nil {
		setDefault(&k.Port, 9092)
		setDefault(&k.Type, ListenerInternal)
		setDefault(&k.ExternalTrafficPolicy, "Local")
	}
	setDefault(&s.TLS.Mode, TLSManaged)
	setDefault(&s.TLS.Duration, duration(2160*time.Hour))
	setDefault(&s.TLS.RenewBefore, duration(720*time.Hour))
	setDefault(&s.TLS.ClientAuth, ClientAuthNone)
	s.TLS.IssuerRef.setDefaults()
	if s.TLS.Public != nil {
		s.TLS.Public.IssuerRef.setDefaults()
	}
	if s.Storage != nil {
		setDefault(&s.Storage.WhenDeleted, ClaimRetain)
		setDefault(&s.Storage.WhenScaled, ClaimDelete)
	}
	if s.Backup != nil {
		setDefault(&s.Backup.StaleAfter, duration(26*time.Hour))
	}
	if s.Autoscaling != nil {
		s.Autoscaling.setDefaults()
	}
	setDefault(&s.UpdateStrategy.Type, UpdateOrdered)
	setDefault(&s.UpdateStrategy.PerBrokerTimeout, duration(15*time.Minute))
	setDefault(&s.State, StateReconcile)
	setDefault(&s.DeletionPolicy, BrokerProtect)
}

func (r *IssuerReference) setDefaults() {
	if r != nil {
		setDefault(&r.Kind, "Issuer")
		setDefault(&r.Group, "cert-manager.io")
	}
}

func (d *Delivery) setDefaults() {
	setDefault(&d.SubscriberQueue.Capacity, 4096)
	setDefaultQuantity(&d.SubscriberQueue.MaxBytes, "128Mi")
	setDefault(&d.SubscriberQueue.OnFull, QueueDropNew)
	setDefault(&d.SlowConsumerTimeout, duration(30*time.Second))
	setDefault(&d.PollInterval, duration(5*time.Second))
	setDefaultQuantity(&d.Egress.MaxBytesPerConnection, "256Mi")
	setDefault(&d.Lanes.Count, 4)
	setDefault(&d.Lanes.ShardPolicy, LaneAuto)
	setDefault(&d.Lanes.SingleWriterPerConnection, new(true))
	setDefault(&d.FanoutBatch.MaxEvents, 64)
	setDefaultQuantity(&d.FanoutBatch.MaxBytes, "256Ki")
	setDefault(&d.FanoutBatch.FlushDelay, new(duration(200*time.Microsecond)))
	setDefaultQuantity(&d.ReplayRingMaxBytes, "64Mi")
}

func (a *Autoscaling) setDefaults() {
	if a.ScaleUp == (ScaleRules{}) {
		a.ScaleUp = ScaleRules{MaxStep: new(int32(1)), StabilizationWindow: new(duration(time.Minute)), Cooldown: new(duration(0))}
	}
	if a.ScaleDown == (ScaleRules{}) {
		a.ScaleDown = ScaleRules{
			MaxStep: new(int32(1)), StabilizationWindow: new(duration(30 * time.Minute)), Cooldown: new(duration(15 * time.Minute)),
		}
	}
	setDefault(&a.OnMetricsMissing, "Hold")
}

// Default applies the CRD schema's defaults. Objects read from an API server already have them.
func (s *FelixStream) Default() {
	setDefault(&s.Spec.StreamNamespace, "default")
	setDefault(&s.Spec.Durability, DurabilityDurable)
	setDefault(&s.Spec.Shards, 1)
	setDefault(&s.Spec.Retention.OnFull, RetentionDropOldest)
	setDefault(&s.Spec.DeletionPolicy, StreamRetain)
	setDefault(&s.Spec.AdoptionPolicy, AdoptionFail)
	setDefault(&s.Spec.DriftPolicy, DriftCorrect)
}

func setDefault[T comparable](field *T, value T) {
	var zero T
	if *field == zero {
		*field = value
	}
}

func setDefaultQuantity(field *resource.Quantity, value string) {
	if field.IsZero() {
		*field = resource.MustParse(value)
	}
}

func duration(d time.Duration) metav1.Duration { return metav1.Duration{Duration: d} }
