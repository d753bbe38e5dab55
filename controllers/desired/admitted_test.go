package desired

import (
	"fmt"
	"testing"

	"k8s.io/apimachinery/pkg/util/validation"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/crdtest"
)

func TestBrokersAcceptEveryAdmittedSpec(t *testing.T) {
	testkit.Long(t)
	crd := crdtest.Load(t, "felixbrokers")
	for name, spec := range map[string]string{
		"cluster":       "storage: {size: 1Gi}, auth: {oidc: [{tenant: a, issuer: 'https://a.example', audiences: [a], permissionsClaim: p}]}",
		"relays":        "upstream: {brokerRef: {name: main}}, delivery: {subscriberQueue: {onFull: CatchUp}}",
		"remote relays": "upstream: {address: 'a:1', caBundle: PEM, tokenSecretRef: {name: t}}",
	} {
		t.Run(name, func(t *testing.T) {
			start := "{apiVersion: felix.dev/v1alpha1, kind: FelixBroker, metadata: {name: a, namespace: b}, spec: {image: felix, " + spec + "}}"
			crdtest.ForAdmitted(t, crd, start, testkit.Cases(500, 6000), func(b *v1alpha1.FelixBroker) error {
				// The port is known only if the upstream exists, and no object can have an invalid name.
				if b.IsRelay() && b.Spec.Upstream.BrokerRef != nil && len(validation.IsDNS1123Subdomain(b.Spec.Upstream.BrokerRef.Name)) > 0 {
					if created, _ := objects(t, b, facts()); len(created) > 0 {
						return fmt.Errorf("relays without an upstream have %d objects", len(created))
					}
					return nil
				}
				f := facts(func(f *Facts) { f.UpstreamPort = 5000 })
				objects(t, b, f)
				c := loadConfig(t, b, f)
				return c.Validate()
			})
		})
	}
}
