package testkit

import (
	"testing"
	"time"
)

// TimeLimit fails the test if a duration exceeds its limit. In real time the result depends on the host's load, so it
// is only logged unless FELIX_SOAK is set, as in `make soak`. It may be called from any goroutine.
func TimeLimit(t testing.TB, what string, took, limit time.Duration) {
	t.Helper()
	if took <= limit {
		return
	}
	report := t.Logf
	if soaking() || Simulated() {
		report = t.Errorf
	}
	report("%s took %v, limit %v", what, took, limit)
}
