package testkit

import (
	"flag"
	"os"
	"strconv"
	"testing"
)

// Cases returns the number of random cases to run: the soak argument if FELIX_SOAK is set, otherwise the usual one.
func Cases[N ~int | ~uint64](usual, soak N) N {
	if soaking() {
		return soak
	}
	return usual
}

// SoakOnly skips a test unless FELIX_SOAK is set. Use it only if another test checks the same behaviour in CI.
func SoakOnly(t testing.TB) {
	t.Helper()
	if !soaking() {
		t.Skip("runs only in the soak: set FELIX_SOAK")
	}
}

// RapidCases sets the number of cases of a package's rapid property tests outside soak runs. Call it from an init
// function; RAPID_CHECKS and -rapid.checks override it.
func RapidCases(usual int) {
	if soaking() || os.Getenv("RAPID_CHECKS") != "" {
		return
	}
	if err := flag.Set("rapid.checks", strconv.Itoa(usual)); err != nil {
		panic(err)
	}
}

func soaking() bool { return os.Getenv("FELIX_SOAK") != "" }
