package fragmentation

import (
	"runtime"
	"testing"
	"testing/synctest"
)

func TestMeasuresThePagesThatSurvivorsKeepInUse(t *testing.T) {
	objects := make([]*[256]byte, 1<<16)
	for i := range objects {
		objects[i] = new([256]byte)
	}
	for i := range objects {
		objects[i] = objects[i&^7] // an eighth of the 16 MiB survives
	}
	runtime.GC()
	synctest.Test(t, func(t *testing.T) {
		stop := Measure()
		synctest.Wait()
		if got := Bytes.Load(); got < 12<<20 {
			t.Errorf("Bytes: got %d, want at least 12 MiB", got)
		}
		if stop(); Bytes.Load() != 0 {
			t.Errorf("Bytes after stop: got %d, want 0", Bytes.Load())
		}
	})
	runtime.KeepAlive(objects)
}
