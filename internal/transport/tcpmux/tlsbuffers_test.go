package tcpmux

import (
	"os"
	"regexp"
	"testing"
)

// When go.mod moves to a new Go release, check its crypto/tls and then add the release to isTestedGo.
func TestPrivateTLSAccessRequiresATestedGo(t *testing.T) {
	mod, err := os.ReadFile("../../../go.mod")
	if err != nil {
		t.Fatal(err)
	}
	own := "go" + string(regexp.MustCompile(`(?m)^go (\S+)`).FindSubmatch(mod)[1])
	for version, want := range map[string]bool{own: true, "go1.27.3": true, "go1.28.0": false, "go1.260.1": false, "go1.26rc1": false, "go1.27-devel_abc": false} {
		if got := isTestedGo(version); got != want {
			t.Errorf("isTestedGo(%q): got %v, want %v", version, got, want)
		}
	}
	if got := len(readBufferOffsets); privateTLSAccess && got != 2 {
		t.Errorf("found %d read buffers in tls.Conn, want 2", got)
	}
}
