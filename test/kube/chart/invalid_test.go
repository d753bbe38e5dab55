//go:build chart

package chart

import (
	"strings"
	"testing"
)

// Invalid values are rejected before anything is created, with a message that names the value.
func TestInvalidValuesAreRejected(t *testing.T) {
	for _, c := range []struct{ values, says string }{
		{`{imge: {}}`, "imge"},
		{`{image: {repositry: x}}`, "repositry"},
		{`{image: {tag: "a b"}}`, "tag"},
		{`{image: {tag: 1.0}}`, "quote it"},
		{`{image: {tag: 1.10}}`, "tag"},
		{`{image: {digest: latest}}`, "digest"},
		{`{image: {pullPolicy: Sometimes}}`, "pullPolicy"},
		{`{watchNamespaces: shop}`, "watchNamespaces"},
		{`{watchNamespaces: [Shop]}`, "watchNamespaces"},
		{`{watchNamespaces: [a, a]}`, "watchNamespaces"},
		{`{watchNamespaces: [a], namespace: b}`, "not in watchNamespaces"},
		{`{operator: {replicas: -1}}`, "replicas"},
		{`{operator: {logLevel: loud}}`, "logLevel"},
		{`{operator: {pollInterval: 5}}`, "pollInterval"},
		{`{operator: {extraArgs: [leader-elect]}}`, "extraArgs"},
		{`{serviceAccount: {create: false}}`, "serviceAccount"},
		{`{metrics: {prometheusRule: {enabled: true, disabled: [FelixNoSuchAlert]}}}`, "FelixNoSuchAlert"},
		{`{brokers: {Felix: {spec: {}}}}`, "Felix"},
		{`{brokers: {felix: {replicas: 3}}}`, "replicas"},
		{`{streams: {orders: {}}}`, "spec"},
		{`{streams: {orders: {spec: {durability: Quorum}}}}`, "brokerRef"},
		{`{access: [{serviceAccount: shop}]}`, "verbs"},
		{`{access: [{serviceAccount: shop, verbs: [write]}]}`, "verbs"},
		{`{wait: {timeoutSeconds: 0}}`, "timeoutSeconds"},
		{`{test: {broker: Main}}`, "broker"},
	} {
		t.Run(c.values, func(t *testing.T) {
			_, err := helm(t, c.values, "template", "felix", chartDir, "--namespace", "fx")
			if err == nil || !strings.Contains(err.Error(), c.says) {
				t.Errorf("got %v, want a refusal that names %s", err, c.says)
			}
		})
	}
}
