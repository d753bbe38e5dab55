package bench

import (
	"encoding/json"
	"runtime"
	"testing"
)

func TestStreamsScenario(t *testing.T) {
	out, err := execute(t, "streams", "--streams", "70", "--warmup", "10ms", "--duration", "10ms", "--dir", t.TempDir(), "--json")
	if err != nil {
		t.Fatal(err)
	}
	var r struct {
		Streams   streamsReport `json:"streams"`
		Delivered int           `json:"delivered"`
	}
	if err := json.Unmarshal([]byte(out), &r); err != nil {
		t.Fatal(err)
	}
	if r.Streams.Count != 70 || r.Delivered != streamsToVerify {
		t.Errorf("got %+v", r)
	}
	if s := r.Streams; runtime.GOOS == "linux" && (s.CreateCPU <= 0 || s.RSS <= 0 || s.Descriptors <= 0) {
		t.Errorf("usage is missing: %+v", s)
	}
}
