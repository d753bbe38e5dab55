package metrics

import (
	"fmt"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
)

func TestInvalidUTF8InLabelsDoesNotPanic(t *testing.T) {
	registry := prometheus.NewRegistry()
	m, err := New(registry)
	if err != nil {
		t.Fatal(err)
	}
	m.SetBuild("\xff", "\xff", "\xff")
	if err := m.CollectGrowth(func() Growth { return Growth{Tenants: map[string]int64{"\xff": 1}} }); err != nil {
		t.Fatal(err)
	}
	if _, err := registry.Gather(); strings.Contains(fmt.Sprint(err), "panic") {
		t.Errorf("gather metrics: got %v, want no panic", err)
	}
}
