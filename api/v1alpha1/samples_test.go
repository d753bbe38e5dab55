package v1alpha1_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/internal/testkit/crdtest"
)

// The sample manifests pass admission.
func TestSamples(t *testing.T) {
	kinds := map[any]*crdtest.Admission{v1alpha1.BrokerKind: crdtest.Load(t, "felixbrokers"), v1alpha1.StreamKind: crdtest.Load(t, "felixstreams"), v1alpha1.CacheKind: crdtest.Load(t, "felixcaches")}
	files, err := filepath.Glob("../../config/samples/felix*.yaml")
	if err != nil || len(files) < 2 {
		t.Fatalf("%d samples, %v", len(files), err)
	}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for document := range strings.SplitSeq(string(text), "\n---\n") {
			kind := crdtest.Parse(t, document)["kind"]
			a := kinds[kind]
			if a == nil {
				t.Errorf("%s: a %v is none of ours", file, kind)
				continue
			}
			if errs := a.Errors(t.Context(), a.Read(t, document), nil); len(errs) > 0 {
				t.Errorf("%s: %v", file, errs.ToAggregate())
			}
		}
	}
}
