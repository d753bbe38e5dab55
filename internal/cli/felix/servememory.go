package felix

import (
	"math"
	"os"
	"path/filepath"
	"runtime/debug"
	"strconv"

	"felix.dev/felix/broker"
	"felix.dev/felix/internal/base/heap"
)

// defaultGoLimitFile is the file beside the configuration in which the operator repeats the GOMEMLIMIT that it derived
// from the container's limit. That variable cannot change when the pod is resized in place.
const defaultGoLimitFile = "default-gomemlimit"

// limitGoMemory derives Go's soft memory limit from the broker's memory until restore is called, unless the user has set
// GOMEMLIMIT.
func limitGoMemory(cfg *broker.Config, configFile string) (restore func()) {
	value := os.Getenv("GOMEMLIMIT")
	if value != "" && !isDefaultGoLimit(value, configFile) {
		return heap.DeductKernel(false)
	}
	previous := debug.SetMemoryLimit(math.MaxInt64)
	limit, known := cfg.GoMemoryLimit()
	if !known { // some sandboxes hide the cgroup, and the operator's value is then the only limit
		limit = previous
	}
	debug.SetMemoryLimit(limit)
	stop := heap.DeductKernel(known || value == "")
	return func() {
		stop()
		debug.SetMemoryLimit(previous)
	}
}

// isDefaultGoLimit reports whether the operator set GOMEMLIMIT, which it does as a number without a unit. The file's
// value is not compared, because a pod that predates a change of spec.resources has an earlier one.
func isDefaultGoLimit(value, configFile string) bool {
	if _, err := strconv.ParseUint(value, 10, 64); err != nil || configFile == "" {
		return false
	}
	_, err := os.Stat(filepath.Join(filepath.Dir(configFile), defaultGoLimitFile))
	return err == nil
}
