package topicconfig

import (
	"strings"
	"testing"
)

func TestValidate(t *testing.T) {
	for text, want := range map[string]bool{
		"": true, "a=1;b=x,y": true, "b=1;a=1": false, "a=1;a=2": false, "a": false, "a=1;": false, "=1": false, "a=\xff": false,
		"a=" + strings.Repeat("1", MaxBytes): false,
	} {
		if err := Validate(text); (err == nil) != want {
			t.Errorf("Validate(%.20q): got %v, want valid: %t", text, err, want)
		}
	}
}

func FuzzPatch(f *testing.F) {
	f.Add("a=1;b=2;c=3", "b=2;c=4;d=5")
	f.Add(";=;a;b==", "")
	f.Fuzz(func(t *testing.T, a, b string) {
		before, after := Apply("", a), Apply("", b)
		if patch := Diff(before, after); Apply(before, patch) != after || (patch == "") != (before == after) {
			t.Errorf("Apply(%q, %q): got %q, want %q", before, patch, Apply(before, patch), after)
		}
	})
}
