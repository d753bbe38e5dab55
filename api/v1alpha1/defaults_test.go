package v1alpha1_test

import (
	"encoding/json"
	"testing"

	"github.com/google/go-cmp/cmp"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/internal/testkit/crdtest"
)

// TestDefaults checks the Go defaults against the schema's, which are authoritative.
func TestDefaults(t *testing.T) {
	brokers, streams := crdtest.Load(t, "felixbrokers"), crdtest.Load(t, "felixstreams")
	for _, spec := range []string{
		"image: felix",
		"image: felix\nreplicas: 0\nupstream: {brokerRef: {name: main}}",
		"image: felix\nstorage: {size: 1Gi}",
		"image: felix\nlisteners: [{name: a, port: 5000}, {name: b, port: 5001, type: NodePort, externalTrafficPolicy: Cluster}]",
		"image: felix\nkafka: {}",
		"image: felix\ntls: {mode: CertManager, issuerRef: {name: main}}",
		"image: felix\nautoscaling: {mode: 'Off', maxReplicas: 9}",
		"image: felix\nautoscaling: {mode: 'Off', maxReplicas: 9, scaleUp: {maxStep: 2}}",
		"image: felix\ndelivery: {fanoutBatch: {flushDelay: 0s}, lanes: {singleWriterPerConnection: false}}",
	} {
		compareDefaults(t, brokers, brokerHeader+indent(spec), func() (any, func()) {
			b := &v1alpha1.FelixBroker{}
			return b, b.Default
		})
	}
	for _, spec := range []string{
		"brokerRef: {name: felix}",
		"brokerRef: {name: felix}\nretention: {maxAge: 1h}\nshards: 4\ndurability: Memory",
	} {
		compareDefaults(t, streams, streamHeader+indent(spec), func() (any, func()) {
			s := &v1alpha1.FelixStream{}
			return s, s.Default
		})
	}
}

// compareDefaults checks that the schema's defaults and the Go defaults produce the same object from a manifest.
func compareDefaults(t *testing.T, a *crdtest.Admission, text string, blank func() (any, func())) {
	t.Helper()
	want, _ := blank()
	decode(t, a.Read(t, text), want)
	got, fill := blank()
	decode(t, crdtest.Parse(t, text), got)
	fill()
	if diff := cmp.Diff(got, want); diff != "" {
		t.Errorf("%s(-Default +schema)\n%s", text, diff)
	}
}

func decode(t *testing.T, object map[string]any, into any) {
	t.Helper()
	text, err := json.Marshal(object)
	if err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal(text, into); err != nil {
		t.Fatal(err)
	}
}
