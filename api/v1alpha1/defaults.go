package v1alpha1

import (
	"time"

	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// Default applies the CRD schema's defaults. Objects read from an API server already have them.
func (b *FelixBroker) Default() {
	s := &b.Spec
	absent(&s.Replicas, new(int32(defaultReplicas)))
	s.Delivery.fill()
	if len(s.Listeners) == 0 {
		s.Listeners = []Listener{{Name: "quic", Port: 5000}}
	}
	for i := range s.Listeners {
		absent(&s.Listeners[i].Type, ListenerInternal)
		absent(&s.Listeners[i].ExternalTrafficPolicy, "Local")
	}
	absent(&s.TLS.Mode, TLSManaged)
	absent(&s.TLS.Duration, duration(2160*time.Hour))
	absent(&s.TLS.RenewBefore, duration(720*time.Hour))
	absent(&s.TLS.ClientAuth, ClientAuthNone)
	s.TLS.IssuerRef.fill()
	if s.TLS.Public != nil {
		s.TLS.Public.IssuerRef.fill()
	}
	if s.Storage != nil {
		absent(&s.Storage.WhenDeleted, ClaimRetain)
		absent(&s.Storage.WhenScaled, ClaimDelete)
	}
	if s.Backup != nil {
		absent(&s.Backup.StaleAfter, duration(26*time.Hour))
	}
	if s.Autoscaling != nil {
		s.Autoscaling.fill()
	}
	absent(&s.UpdateStrategy.Type, UpdateOrdered)
	absent(&s.UpdateStrategy.PerBrokerTimeout, duration(15*time.Minute))
	absent(&s.State, StateReconcile)
	absent(&s.DeletionPolicy, BrokerProtect)
}

func (r *IssuerReference) fill() {
	if r != nil {
		absent(&r.Kind, "Issuer")
		absent(&r.Group, "cert-manager.io")
	}
}

func (d *Delivery) fill() {
	absent(&d.SubscriberQueue.Capacity, 4096)
	quantity(&d.SubscriberQueue.MaxBytes, "128Mi")
	absent(&d.SubscriberQueue.OnFull, QueueDropNew)
	absent(&d.SlowConsumerTimeout, duration(30*time.Second))
	absent(&d.PollInterval, duration(5*time.Second))
	quantity(&d.Egress.MaxBytesPerConnection, "256Mi")
	absent(&d.Lanes.Count, 4)
	absent(&d.Lanes.ShardPolicy, LaneAuto)
	absent(&d.Lanes.SingleWriterPerConnection, new(true))
	absent(&d.FanoutBatch.MaxEvents, 64)
	quantity(&d.FanoutBatch.MaxBytes, "256Ki")
	absent(&d.FanoutBatch.FlushDelay, new(duration(200*time.Microsecond)))
	quantity(&d.ReplayRingMaxBytes, "64Mi")
}

func (a *Autoscaling) fill() {
	if a.ScaleUp == (ScaleRules{}) {
		a.ScaleUp = ScaleRules{MaxStep: new(int32(1)), StabilizationWindow: new(duration(time.Minute)), Cooldown: new(duration(0))}
	}
	if a.ScaleDown == (ScaleRules{}) {
		a.ScaleDown = ScaleRules{
			MaxStep: new(int32(1)), StabilizationWindow: new(duration(30 * time.Minute)), Cooldown: new(duration(15 * time.Minute)),
		}
	}
	absent(&a.OnMetricsMissing, "Hold")
}

// Default applies the CRD schema's defaults. Objects read from an API server already have them.
func (s *FelixStream) Default() {
	absent(&s.Spec.StreamNamespace, "default")
	absent(&s.Spec.Durability, DurabilityDurable)
	absent(&s.Spec.Shards, 1)
	absent(&s.Spec.Retention.OnFull, RetentionDropOldest)
	absent(&s.Spec.DeletionPolicy, StreamRetain)
	absent(&s.Spec.AdoptionPolicy, AdoptionFail)
	absent(&s.Spec.DriftPolicy, DriftCorrect)
}

// setDefault sets field to value if the field has its zero value.
func absent[T comparable](field *T, value T) {
	var none T
	if *field == none {
		*field = value
	}
}

func quantity(field *resource.Quantity, value string) {
	if field.IsZero() {
		*field = resource.MustParse(value)
	}
}

func duration(d time.Duration) metav1.Duration { return metav1.Duration{Duration: d} }
