package memory

import (
	"errors"
	"fmt"
	"math"

	"github.com/KimMachineGun/automemlimit/memlimit"

	"felix.dev/felix/internal/base/heap"
)

// Percentages of a process's memory limit.
const (
	// goPercent is for the Go runtime. The rest covers the executable, kernel buffers and dirty pages.
	goPercent = 85
	// budgetPercent is for the Budget. The rest of the runtime's part covers its own needs and garbage.
	budgetPercent = 60
)

// assumedHostBytes is used if the size of the host's memory is unknown.
const assumedHostBytes = 64 << 30

// Source is the origin of a Limit.
type Source string

// The sources of a limit.
const (
	FromConfig Source = "limits.memory_bytes"
	FromCgroup Source = "cgroup"
	FromGo     Source = "GOMEMLIMIT"
	FromHost   Source = "host"
)

// Limit is the memory that a broker's process may use.
type Limit struct {
	Bytes  int64
	Source Source
}

// Budget returns the size of the broker's budget.
func (l Limit) Budget() int64 { return percent(l.Bytes, budgetPercent) }

// Go returns the soft memory limit for the Go runtime.
func (l Limit) Go() int64 { return percent(l.Bytes, goPercent) }

// Detect returns the smallest of the host's memory, the cgroup's limit and the limit implied by GOMEMLIMIT.
// If the cgroup's limit cannot be read, Detect returns an error together with the smaller of the other two.
func Detect() (Limit, error) {
	host, _ := memlimit.FromSystem() // 0 if unknown
	cgroup, err := memlimit.FromCgroup()
	l := smallest(int64(min(host, math.MaxInt64)), int64(min(cgroup, math.MaxInt64)), heap.FixedLimit())
	if err != nil && !errors.Is(err, memlimit.ErrNoLimit) {
		return l, fmt.Errorf("memory: read the cgroup's limit: %w", err)
	}
	return l, nil
}

// smallest chooses among the limits, each of which is 0 if unknown.
func smallest(host, cgroup, goLimit int64) Limit {
	l := Limit{host, FromHost}
	if host <= 0 {
		l.Bytes = assumedHostBytes
	}
	if cgroup > 0 && cgroup < l.Bytes {
		l = Limit{cgroup, FromCgroup}
	}
	if goLimit > 0 && goLimit < l.Go() {
		l = Limit{goLimit / goPercent * 100, FromGo}
	}
	return l
}
