package heap

import (
	"runtime"
	"testing"
	"testing/synctest"
)

func TestMeasuresThePagesThatSurvivorsKeepInUse(t *testing.T) {
	t.Setenv("GOGC", "100") // the tuner waits for collections, which happen outside the bubble
	objects := make([]*[256]byte, 1<<16)
	for i := range objects {
		objects[i] = new([256]byte)
	}
	for i := range objects {
		objects[i] = objects[i&^7] // an eighth of the 16 MiB survives
	}
	runtime.GC()
	synctest.Test(t, func(t *testing.T) {
		stop := Monitor()
		synctest.Wait()
		if got := Fragmentation.Load(); got < 12<<20 {
			t.Errorf("Fragmentation: got %d, want at least 12 MiB", got)
		}
		if stop(); Fragmentation.Load() != 0 {
			t.Errorf("Fragmentation after stop: got %d, want 0", Fragmentation.Load())
		}
	})
	runtime.KeepAlive(objects)
}
