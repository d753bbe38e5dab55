package bench

import (
	"os"
	"strings"
	"testing"

	"go.uber.org/goleak"
)

// scriptVariable makes the test binary act as a fake broker that prints the variable's lines.
const scriptVariable = "FELIX_BENCH_TEST_SCRIPT"

// TestMain lets the test binary run as a broker, with the same `bench broker` command as felix.
func TestMain(m *testing.M) {
	if script, ok := os.LookupEnv(scriptVariable); ok {
		if script != "" {
			runScript(strings.Split(script, "\n"))
		}
		os.Exit(0)
	}
	if len(os.Args) > 2 && os.Args[1] == "bench" {
		if newRoot().Execute() != nil {
			os.Exit(1)
		}
		os.Exit(0)
	}
	goleak.VerifyTestMain(m)
}
