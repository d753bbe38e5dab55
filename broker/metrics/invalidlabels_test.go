package metrics

import (
	"testing"

	"github.com/prometheus/client_golang/prometheus"
)

func TestInvalidUTF8InLabelsIsReplaced(t *testing.T) {
	registry := prometheus.NewRegistry()
	m, err := New(registry)
	if err != nil {
		t.Fatal(err)
	}
	m.SetBuild("\xff", "\xff", "\xff")
	if err := m.CollectGrowth(func() Growth { return Growth{Tenants: map[string]int64{"\xff": 1}} }); err != nil {
		t.Fatal(err)
	}
	families, err := registry.Gather()
	if err != nil {
		t.Fatalf("gather metrics: got %v, want no error", err)
	}
	replaced := 0
	for _, family := range families {
		for _, series := range family.GetMetric() {
			for _, label := range series.GetLabel() {
				if label.GetValue() == "\uFFFD" {
					replaced++
				}
			}
		}
	}
	if replaced != 4 {
		t.Errorf("labels with a replacement character: got %d, want three of the build and one of the tenant", replaced)
	}
}
