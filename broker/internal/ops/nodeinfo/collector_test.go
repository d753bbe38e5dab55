package nodeinfo

import (
	"testing"
)

func TestNodeInfoFromAnotherRelease(t *testing.T) {
	for _, data := range []string{"", "null-and-void", `{"started":7}`, `[]`} {
		if got := Decode([]byte(data)); got != nil {
			t.Errorf("%q: got %+v", data, got)
		}
	}
	if got := Decode([]byte(`{"ready":true,"later":{"x":1}}`)); got == nil || !got.Ready {
		t.Errorf("got %+v", got)
	}
}
