package desired

import (
	"testing"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/crdtest"
)

func TestBrokersAcceptEveryAdmittedSpec(t *testing.T) {
	crd := crdtest.Load(t, "felixbrokers")
	for name, spec := range map[string]string{
		"cluster":       "storage: {size: 1Gi}, auth: {oidc: [{tenant: a, issuer: 'https://a.example', audiences: [a], permissionsClaim: p}]}",
		"relays":        "upstream: {brokerRef: {name: main}}, delivery: {subscriberQueue: {onFull: CatchUp}}",
		"remote relays": "upstream: {address: 'a:1', caBundle: PEM, tokenSecretRef: {name: t}}",
	} {
		t.Run(name, func(t *testing.T) {
			start := "{apiVersion: felix.dev/v1alpha1, kind: FelixBroker, metadata: {name: a, namespace: b}, spec: {image: felix, " + spec + "}}"
			crdtest.ForAdmitted(t, crd, start, testkit.Cases(500, 6000), func(b *v1alpha1.FelixBroker) error {
				f := facts(func(f *Facts) { f.UpstreamPort = 5000 })
				objects(t, b, f)
				c := read(t, b, f)
				return c.Validate()
			})
		})
	}
}
