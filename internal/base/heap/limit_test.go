package heap

import (
	"math"
	"runtime/debug"
	"testing"
	"testing/synctest"
)

func TestGoLimitExcludesKernelMemory(t *testing.T) {
	const limit = 900 << 20
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(limit))
	synctest.Test(t, func(t *testing.T) {
		stop := DeductKernel(false)
		defer stop()
		for _, step := range []struct{ addMiB, wantMiB int64 }{{1, 900}, {99, 800}, {500, 600}, {-600, 900}} {
			AddKernel(step.addMiB << 20)
			synctest.Wait()
			if got := debug.SetMemoryLimit(-1) >> 20; got != step.wantMiB {
				t.Errorf("after adding %d MiB, the limit is %d MiB, want %d", step.addMiB, got, step.wantMiB)
			}
		}
	})
}

func TestResizeNeverExceedsTheUsersLimit(t *testing.T) {
	const limit, kernel = 900 << 20, 100 << 20
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(limit))
	for _, c := range []struct {
		resizable           bool
		to, want, wantFixed int64
	}{
		{true, 2 * limit, 2*limit - kernel, math.MaxInt64},
		{true, limit / 2, limit/2 - kernel, math.MaxInt64},
		{false, limit / 2, limit/2 - kernel, limit},
		{false, 2 * limit, limit - kernel, limit},
	} {
		synctest.Test(t, func(t *testing.T) {
			stop := DeductKernel(c.resizable)
			defer stop()
			AddKernel(kernel)
			defer AddKernel(-kernel)
			ResizeLimit(c.to)
			synctest.Wait()
			if got := debug.SetMemoryLimit(-1); got != c.want || FixedLimit() != c.wantFixed {
				t.Errorf("%+v: got the limit %d and the fixed limit %d", c, got, FixedLimit())
			}
		})
	}
}
