package felixstream

import (
	"testing"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/crdtest"
)

func TestBrokersAcceptEveryAdmittedSpec(t *testing.T) {
	testkit.Long(t)
	crd := crdtest.Load(t, "felixstreams")
	for _, spec := range []string{"durability: Memory, retention: {maxAge: 1h, maxBytes: 1Gi}", "durability: Postgres, postgres: {secretRef: {name: db}}"} {
		start := "{apiVersion: felix.dev/v1alpha1, kind: FelixStream, metadata: {name: a, namespace: b}, spec: {brokerRef: {name: c}, " + spec + "}}"
		crdtest.ForAdmitted(t, crd, start, testkit.Cases(1000, 10000), func(s *v1alpha1.FelixStream) error {
			request := desiredSpec(s)
			stored, err := request.CatalogSpec()
			if err != nil {
				return err
			}
			return stored.Validate()
		})
	}
}
