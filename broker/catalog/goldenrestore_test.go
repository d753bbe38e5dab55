package catalog

import (
	"testing"

	"felix.dev/felix/internal/testkit"
)

func TestGoldenRestore(t *testing.T) {
	spec := StreamSpec{Name: name("restored"), Shards: 2}.Normalized()
	origin := &Origin{Source: "backup", ResumeOffset: 1000, FirstOffsets: []uint64{3, 0}}
	golden(t, "testdata/commands-v5.jsonl", 5, []Command{
		CreateStream{Spec: spec, Incarnation: incarnation(1), Origin: origin},
		UpdateStream{Name: spec.Name, Change: Change{FinishRestore: true}},
	})
	cfg := testConfig(t)
	c := open(t, cfg)
	_, _, err := c.CreateFrom(CreateStream{Spec: spec, Origin: origin})
	testkit.Must(t, err)
	goldenFile(t, "testdata/catalog-v6.json", cfg, c)
}
