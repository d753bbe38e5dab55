package main

import (
	"encoding/xml"
	"testing"

	"github.com/google/go-cmp/cmp"

	"felix.dev/felix/internal/testkit"
)

func TestPlotShowsBetterAsLonger(t *testing.T) {
	var svg struct {
		Text []string `xml:"text"`
	}
	testkit.Must(t, xml.Unmarshal(plot([]row{
		{cell: cell{name: "rate <tcp>", relation: atLeast}, product: 4, reference: 1, outcome: 4, verdict: "met"},
		{cell: cell{name: "latency", relation: atMost}, product: 2, reference: 1, outcome: 2, verdict: "missed"},
		{cell: cell{name: "no reference"}, product: 1, outcome: 1, verdict: "met"},
		{cell: cell{name: "skipped"}, verdict: "not run"},
	}), &svg))
	if diff := cmp.Diff([]string{"rate <tcp>", "4.00×", "latency", "0.50×"}, svg.Text[1:]); diff != "" {
		t.Errorf("labels (-want +got):\n%s", diff)
	}
}
