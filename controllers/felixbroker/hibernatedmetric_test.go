package felixbroker

import (
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"felix.dev/felix/api/v1alpha1"
)

func TestHibernationIsExportedForAlerts(t *testing.T) {
	m, registry := newControllerMetrics(), prometheus.NewRegistry()
	registry.MustRegister(m.hibernated)
	for reason, want := range map[string]float64{v1alpha1.ReasonHibernated: 1, v1alpha1.ReasonNoBroker: 0} {
		var b v1alpha1.FelixBroker
		b.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionReady, Status: metav1.ConditionFalse, Reason: reason}}
		m.update(&b)
		families, err := registry.Gather()
		if err != nil {
			t.Fatal(err)
		}
		if got := families[0].GetMetric()[0].GetGauge().GetValue(); got != want {
			t.Errorf("with the reason %s, the gauge is %v, want %v", reason, got, want)
		}
	}
}
