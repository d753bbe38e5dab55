package kernelmem

import (
	"runtime/debug"
	"testing"
	"testing/synctest"
)

func TestGoLimitExcludesKernelMemory(t *testing.T) {
	const limit = 900 << 20
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(limit))
	synctest.Test(t, func(t *testing.T) {
		stop := Deduct()
		defer stop()
		for _, step := range []struct{ addMiB, wantMiB int64 }{{1, 900}, {99, 800}, {500, 600}, {-600, 900}} {
			Add(step.addMiB << 20)
			synctest.Wait()
			if got := debug.SetMemoryLimit(-1) >> 20; got != step.wantMiB {
				t.Errorf("after adding %d MiB, the limit is %d MiB, want %d", step.addMiB, got, step.wantMiB)
			}
		}
	})
}
