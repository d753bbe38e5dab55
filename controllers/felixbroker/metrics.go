package felixbroker

import (
	"slices"

	"github.com/prometheus/client_golang/prometheus"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/controllers/internal/spread"
	"felix.dev/felix/controllers/plan"
)

// controllerMetrics are the controller's Prometheus metrics. Only the gauges, which alerts use, are labelled per
// FelixBroker.
type controllerMetrics struct {
	applied      *prometheus.CounterVec
	actions      *prometheus.CounterVec
	statusWrites prometheus.Counter
	conditions   *prometheus.GaugeVec
	brokers      *prometheus.GaugeVec
	polls        *prometheus.CounterVec
	majorities   *prometheus.GaugeVec

	backupTime, backupStale  *prometheus.GaugeVec
	claimDeleted, hibernated *prometheus.GaugeVec
}

func newControllerMetrics() *controllerMetrics {
	broker := []string{"namespace", "name"}
	return &controllerMetrics{
		applied: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "felix_operator_applied_objects_total",
			Help: "Kubernetes objects written with server-side apply, by kind.",
		}, []string{"kind"}),
		actions: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "felix_operator_actions_total",
			Help: "Operator actions on brokers, StatefulSets, pods and PVCs, by action and result (done or failed).",
		}, []string{"action", "result"}),
		statusWrites: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "felix_operator_status_writes_total",
			Help: "FelixBroker status updates written to the API server.",
		}),
		conditions: prometheus.NewGaugeVec(prometheus.GaugeOpts{
			Name: "felix_operator_broker_condition",
			Help: "Conditions of each FelixBroker: 1 is True, 0 is False, -1 is Unknown.",
		}, append([]string{"condition"}, broker...)),
		brokers: prometheus.NewGaugeVec(prometheus.GaugeOpts{
			Name: "felix_operator_broker_replicas",
			Help: "Number of pods of each FelixBroker, by state (target, current or ready).",
		}, append([]string{"which"}, broker...)),
		polls: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "felix_operator_broker_polls_total",
			Help: "Status polls of broker clusters and relays, by result (answered or failed).",
		}, []string{"result"}),
		majorities: prometheus.NewGaugeVec(prometheus.GaugeOpts{
			Name: "felix_operator_majority_groups",
			Help: "Raft groups that have a majority of their voters in one domain, whose topology is node or zone.",
		}, append([]string{"topology", "domain"}, broker...)),
		claimDeleted: prometheus.NewGaugeVec(prometheus.GaugeOpts{
			Name: "felix_operator_pvc_deleted",
			Help: "1 if a PVC of the FelixBroker was deleted and its volume can still be saved, otherwise 0.",
		}, broker),
		hibernated: prometheus.NewGaugeVec(prometheus.GaugeOpts{
			Name: "felix_operator_broker_hibernated",
			Help: "1 if the FelixBroker's pods are stopped or stopping for hibernation, otherwise 0.",
		}, broker),
		backupTime: prometheus.NewGaugeVec(prometheus.GaugeOpts{
			Name: "felix_operator_backup_last_success_timestamp_seconds",
			Help: "Unix time of the last successful backup of each FelixBroker with spec.backup, or 0 if there is none.",
		}, broker),
		backupStale: prometheus.NewGaugeVec(prometheus.GaugeOpts{
			Name: "felix_operator_backup_stale",
			Help: "1 if no backup of the FelixBroker has succeeded for spec.backup.staleAfter, otherwise 0.",
		}, broker),
	}
}

func (m *controllerMetrics) register(registry prometheus.Registerer) error {
	for _, c := range []prometheus.Collector{m.applied, m.actions, m.statusWrites, m.conditions, m.brokers, m.polls, m.majorities, m.claimDeleted, m.hibernated, m.backupTime, m.backupStale} {
		if err := registry.Register(c); err != nil {
			return err
		}
	}
	return nil
}

func (m *controllerMetrics) update(b *v1alpha1.FelixBroker) {
	for i := range b.Status.Conditions {
		c := &b.Status.Conditions[i]
		value := -1.0
		switch c.Status {
		case metav1.ConditionTrue:
			value = 1
		case metav1.ConditionFalse:
			value = 0
		case metav1.ConditionUnknown:
		}
		m.conditions.WithLabelValues(c.Type, b.Namespace, b.Name).Set(value)
	}
	if b.Spec.Mirror == nil {
		m.conditions.DeleteLabelValues(v1alpha1.ConditionMirrorHealthy, b.Namespace, b.Name)
	}
	for state, n := range map[string]int32{
		"target": b.Status.TargetReplicas, "current": b.Status.Replicas, "ready": b.Status.ReadyReplicas,
	} {
		m.brokers.WithLabelValues(state, b.Namespace, b.Name).Set(float64(n))
	}
	deleted := 0.0
	storage := meta.FindStatusCondition(b.Status.Conditions, v1alpha1.ConditionStorageReady)
	if storage != nil && (storage.Reason == v1alpha1.ReasonClaimTerminating || storage.Reason == v1alpha1.ReasonClaimMissing) {
		deleted = 1
	}
	m.claimDeleted.WithLabelValues(b.Namespace, b.Name).Set(deleted)
	hibernated := 0.0
	if ready := meta.FindStatusCondition(b.Status.Conditions, v1alpha1.ConditionReady); ready != nil && ready.Reason == v1alpha1.ReasonHibernated {
		hibernated = 1
	}
	m.hibernated.WithLabelValues(b.Namespace, b.Name).Set(hibernated)
	m.updateBackup(b)
}

// updateMajorities exports the nodes and zones that hold a majority. It deletes a series only once the majority is known
// to be gone, because a gap would restart the alert's timer.
func (r *Reconciler) updateMajorities(b *v1alpha1.FelixBroker, o *plan.Observed) {
	found, complete := spread.Majorities(o.Cluster, o.Pods)
	var exported []spread.Domain
	for _, m := range found {
		r.metrics.majorities.WithLabelValues(m.Topology, m.Name, b.Namespace, b.Name).Set(float64(len(m.Groups)))
		exported = append(exported, m.Domain)
	}
	for _, d := range r.majorityDomains.get(b.UID) {
		switch {
		case slices.Contains(exported, d):
		case complete:
			r.metrics.majorities.DeleteLabelValues(d.Topology, d.Name, b.Namespace, b.Name)
		default:
			exported = append(exported, d)
		}
	}
	r.majorityDomains.set(b.UID, exported)
}

func (m *controllerMetrics) updateBackup(b *v1alpha1.FelixBroker) {
	s := b.Status.Backup
	if s == nil {
		m.backupTime.DeleteLabelValues(b.Namespace, b.Name)
		m.backupStale.DeleteLabelValues(b.Namespace, b.Name)
		return
	}
	stale := 0.0
	if s.Stale {
		stale = 1
	}
	m.backupTime.WithLabelValues(b.Namespace, b.Name).Set(float64(max(s.LastSuccessTime.Unix(), 0)))
	m.backupStale.WithLabelValues(b.Namespace, b.Name).Set(stale)
}

func (m *controllerMetrics) forget(namespace, name string) {
	labels := prometheus.Labels{"namespace": namespace, "name": name}
	m.conditions.DeletePartialMatch(labels)
	m.majorities.DeletePartialMatch(labels)
	m.brokers.DeletePartialMatch(labels)
	m.hibernated.DeletePartialMatch(labels)
	m.claimDeleted.DeletePartialMatch(labels)
	m.backupTime.DeletePartialMatch(labels)
	m.backupStale.DeletePartialMatch(labels)
}
