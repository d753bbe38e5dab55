package v1alpha1_test

import (
	"encoding/json"
	"fmt"
	"math"
	"strings"
	"testing"

	"k8s.io/apiextensions-apiserver/pkg/apiserver/schema"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/crdtest"
)

// Every object that the API server admits must decode in Go. A single undecodable object would prevent the operator
// from listing that kind in any namespace.
func TestAdmittedObjectsDecode(t *testing.T) {
	testkit.Long(t)
	for _, kind := range []struct {
		name, plural, spec string
		blank              func() any
	}{
		{"FelixBroker", "felixbrokers", `
image: felix
replicas: 6
tenantLimits: {tenants: {a: {connections: 1, publishBytesPerSecond: 1Mi, publishBurstBytes: 1Mi}}}
storage: {size: 10Gi}
resources: {limits: {cpu: "1"}, requests: {cpu: "1"}}
delivery: {replayRingMaxBytes: 1Mi, fanoutBatch: {flushDelay: 1ms}}
tls: {duration: 1h, renewBefore: 20m}
listeners: [{name: quic, port: 5000}]
topologySpreadConstraints: [{maxSkew: 1, minDomains: 1, topologyKey: zone, whenUnsatisfiable: ScheduleAnyway, labelSelector: {matchLabels: {a: b}}}]
podTemplate: {labels: {a: b}, spec: {containers: []}}
autoscaling: {mode: Internal, minReplicas: 3, maxReplicas: 9, metrics: [{type: Connections, target: 500}], scaleUp: {maxStep: 1, stabilizationWindow: 1s, cooldown: 1s}, scaleDown: {maxStep: 1, stabilizationWindow: 1s, cooldown: 1s}}
updateStrategy: {perBrokerTimeout: 1h}
backup: {schedule: '@daily', destination: {url: 's3://b'}, staleAfter: 1h, retention: {keep: 1, keepWithin: 1h}}
recovery: {clusterID: a, survivor: a-0, attempt: 1}
`, func() any { return new(v1alpha1.FelixBroker) }},
		{"FelixStream", "felixstreams", `
brokerRef: {name: felix}
shards: 1
retention: {maxBytes: 1Gi, maxAge: 24h}
replayRingMaxBytes: 1Mi
subscriberQueue: {capacity: 10, maxBytes: 1Mi}
groups: [{name: a, maxAttempts: 1, backoff: 1s, maxBackoff: 1m, visibility: 1m, ordered: true, start: Latest}]
`, func() any { return new(v1alpha1.FelixStream) }},
		{"FelixCache", "felixcaches", `
brokerRef: {name: felix}
shards: 1
maxBytes: 1Mi
historyBytes: 1Mi
`, func() any { return new(v1alpha1.FelixCache) }},
	} {
		t.Run(kind.name, func(t *testing.T) {
			a := crdtest.Load(t, kind.plural)
			text := "apiVersion: felix.dev/v1alpha1\nkind: " + kind.name + "\nmetadata: {name: a, namespace: b}\nspec:" + strings.ReplaceAll(kind.spec, "\n", "\n  ")
			whole := a.Read(t, text)
			if errs := a.Errors(t.Context(), whole, nil); len(errs) > 0 {
				t.Fatal(errs.ToAggregate())
			}
			spec := a.Structural.Properties["spec"]
			forEachField(&spec, whole["spec"], "spec", func(path string, set func(any)) {
				for _, value := range hostile {
					set(value)
					bytes, err := json.Marshal(whole)
					if err != nil {
						t.Fatal(err)
					}
					// Decoding comes first because it costs far less than the CEL rules.
					if err := json.Unmarshal(bytes, kind.blank()); err != nil && len(a.Errors(t.Context(), whole, nil)) == 0 {
						t.Errorf("%s: %v is admitted, and cannot be read: %v", path, value, err)
					}
				}
			})
		})
	}
}

// hostile contains values that are likely to break a decoder.
var hostile = []any{
	int64(-1), int64(0), int64(math.MaxInt32) + 1, int64(math.MaxUint32) + 1, int64(math.MaxInt64), 0.5, 1e300,
	"", "0", "1e1.5", "1e99999999999999999999", "1e-99999999999999999999", "1e40", "1e-40", "1E", "9999999999999999999999999999", "-1", "+1", ".5", "5.", "1n",
	"9999999999999h", "99999999999999999999h", "2562048h", "1h9999999h", "1.h", "9223372036854775808ns", "0.00000000000000000001h", "1µs", "1μs",
	true,
	[]any{},
	map[string]any{},
	nil,
}

// forEachField calls do for each field of an object, with a function that replaces its value. The value is restored
// when do returns.
func forEachField(s *schema.Structural, value any, path string, do func(path string, set func(any))) {
	switch v := value.(type) {
	case map[string]any:
		for name, part := range v {
			do(path+"."+name, func(other any) { v[name] = other })
			v[name] = part
			p, known := s.Properties[name]
			switch {
			case known:
				forEachField(&p, part, path+"."+name, do)
			case s.AdditionalProperties != nil && s.AdditionalProperties.Structural != nil:
				forEachField(s.AdditionalProperties.Structural, part, path+"."+name, do)
			}
		}
	case []any:
		for i, part := range v {
			do(fmt.Sprintf("%s[%d]", path, i), func(other any) { v[i] = other })
			v[i] = part
			if s.Items != nil {
				forEachField(s.Items, part, fmt.Sprintf("%s[%d]", path, i), do)
			}
		}
	}
}
