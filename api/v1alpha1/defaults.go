package v1alpha1

import (
	"cmp"
	"time"

	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// Default applies the CRD schema's defaults. Objects read from an API server already have them.
func (b *FelixBroker) Default() {
	s := &b.Spec
	s.Replicas = cmp.Or(s.Replicas, new(int32(defaultReplicas)))
	s.Delivery.setDefaults()
	if len(s.Listeners) == 0 {
		s.Listeners = []Listener{{Name: "quic", Port: 5000}}
	}
	for i := range s.Listeners {
		s.Listeners[i].Type = cmp.Or(s.Listeners[i].Type, ListenerInternal)
		s.Listeners[i].ExternalTrafficPolicy = cmp.Or(s.Listeners[i].ExternalTrafficPolicy, "Local")
	}
	if k := s.Kafka; k != nil {
		k.Port = cmp.Or(k.Port, 9092)
		k.Type = cmp.Or(k.Type, ListenerInternal)
		k.ExternalTrafficPolicy = cmp.Or(k.ExternalTrafficPolicy, "Local")
	}
	s.TLS.Mode = cmp.Or(s.TLS.Mode, TLSManaged)
	s.TLS.Duration = cmp.Or(s.TLS.Duration, duration(2160*time.Hour))
	s.TLS.RenewBefore = cmp.Or(s.TLS.RenewBefore, duration(720*time.Hour))
	s.TLS.ClientAuth = cmp.Or(s.TLS.ClientAuth, ClientAuthNone)
	s.TLS.IssuerRef.setDefaults()
	if s.TLS.Public != nil {
		s.TLS.Public.IssuerRef.setDefaults()
	}
	if s.Storage != nil {
		s.Storage.WhenDeleted = cmp.Or(s.Storage.WhenDeleted, ClaimRetain)
		s.Storage.WhenScaled = cmp.Or(s.Storage.WhenScaled, ClaimDelete)
	}
	if s.Backup != nil {
		s.Backup.StaleAfter = cmp.Or(s.Backup.StaleAfter, duration(26*time.Hour))
	}
	if s.Autoscaling != nil {
		s.Autoscaling.setDefaults()
	}
	s.UpdateStrategy.Type = cmp.Or(s.UpdateStrategy.Type, UpdateOrdered)
	s.UpdateStrategy.PerBrokerTimeout = cmp.Or(s.UpdateStrategy.PerBrokerTimeout, duration(15*time.Minute))
	s.State = cmp.Or(s.State, StateReconcile)
	s.DeletionPolicy = cmp.Or(s.DeletionPolicy, BrokerProtect)
}

func (r *IssuerReference) setDefaults() {
	if r != nil {
		r.Kind = cmp.Or(r.Kind, "Issuer")
		r.Group = cmp.Or(r.Group, "cert-manager.io")
	}
}

func (d *Delivery) setDefaults() {
	d.SubscriberQueue.Capacity = cmp.Or(d.SubscriberQueue.Capacity, 4096)
	setDefaultQuantity(&d.SubscriberQueue.MaxBytes, "128Mi")
	d.SubscriberQueue.OnFull = cmp.Or(d.SubscriberQueue.OnFull, QueueDropNew)
	d.SlowConsumerTimeout = cmp.Or(d.SlowConsumerTimeout, duration(30*time.Second))
	d.PollInterval = cmp.Or(d.PollInterval, duration(5*time.Second))
	setDefaultQuantity(&d.Egress.MaxBytesPerConnection, "256Mi")
	d.Lanes.Count = cmp.Or(d.Lanes.Count, 4)
	d.Lanes.ShardPolicy = cmp.Or(d.Lanes.ShardPolicy, LaneAuto)
	d.Lanes.SingleWriterPerConnection = cmp.Or(d.Lanes.SingleWriterPerConnection, new(true))
	d.FanoutBatch.MaxEvents = cmp.Or(d.FanoutBatch.MaxEvents, 64)
	setDefaultQuantity(&d.FanoutBatch.MaxBytes, "256Ki")
	d.FanoutBatch.FlushDelay = cmp.Or(d.FanoutBatch.FlushDelay, new(duration(200*time.Microsecond)))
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
	a.OnMetricsMissing = cmp.Or(a.OnMetricsMissing, "Hold")
}

// Default applies the CRD schema's defaults. Objects read from an API server already have them.
func (s *FelixStream) Default() {
	s.Spec.StreamNamespace = cmp.Or(s.Spec.StreamNamespace, "default")
	s.Spec.Durability = cmp.Or(s.Spec.Durability, DurabilityDurable)
	s.Spec.Shards = cmp.Or(s.Spec.Shards, 1)
	s.Spec.Retention.OnFull = cmp.Or(s.Spec.Retention.OnFull, RetentionDropOldest)
	s.Spec.DeletionPolicy = cmp.Or(s.Spec.DeletionPolicy, StreamRetain)
	s.Spec.AdoptionPolicy = cmp.Or(s.Spec.AdoptionPolicy, AdoptionFail)
	s.Spec.DriftPolicy = cmp.Or(s.Spec.DriftPolicy, DriftCorrect)
}

func setDefaultQuantity(field *resource.Quantity, value string) {
	if field.IsZero() {
		*field = resource.MustParse(value)
	}
}

func duration(d time.Duration) metav1.Duration { return metav1.Duration{Duration: d} }
