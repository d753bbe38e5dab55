package bench

import (
	"strings"
	"testing"
)

func TestConsumeScenario(t *testing.T) {
	out, err := execute(t, "consume", "--size", "100", "--volume", "499900", "--dir", t.TempDir())
	if err != nil || !strings.Contains(out, "5000 of 5000 delivered") {
		t.Errorf("%v\n%s", err, out)
	}
}
