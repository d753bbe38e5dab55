package testkit

import (
	"testing"
	"time"
)

// TimeLimit compares a wall-clock duration with its limit. The result depends on the host's load, so exceeding the
// limit fails the test only if FELIX_SOAK is set, as in `make soak`. Otherwise it is logged. It may be called
// from any goroutine.
func TimeLimit(t testing.TB, what string, took, limit time.Duration) {
	t.Helper()
	if took <= limit {
		return
	}
	report := t.Logf
	if soaking() {
		report = t.Errorf
	}
	report("%s took %v, limit %v", what, took, limit)
}
