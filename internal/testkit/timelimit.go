package testkit

import (
	"testing"
	"time"
)

// TimeLimit checks a measured duration against a limit. A violation fails the test in simulated time, or if FELIX_SOAK
// is set, as in `make soak`. Otherwise it is only logged, because real durations depend on the host's load. TimeLimit
// may be called from any goroutine.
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
