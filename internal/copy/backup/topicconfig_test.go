package backup

import (
	"testing"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

func TestRestoreKeepsTopicConfig(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c, r := simcluster.New(t, testkit.Seed(t)), openRepository(t, t.TempDir())
		source, target := c.AddStandalone("source").Start(), c.AddStandalone("target").Start().Admin()
		spec := admin.StreamSpec{Name: admin.Name{Tenant: simcluster.Tenant, Namespace: "default", Stream: "t"}, TopicConfig: "max.message.bytes=1000"}
		_, _, err := source.Admin().CreateStream(t.Context(), spec, "")
		testkit.Must(t, err)
		r.create(&deployment{Client: source.Admin(), records: source.Client(), t: t})
		r.restore(target, RestoreOptions{})
		got, err := target.Stream(t.Context(), spec.Name)
		if testkit.Must(t, err); got.Spec.TopicConfig != spec.TopicConfig {
			t.Errorf("restored topic settings: got %q, want %q", got.Spec.TopicConfig, spec.TopicConfig)
		}
	})
}
