package faults_test

import (
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

// minVersions are the oldest versions of the network-facing modules without a known advisory. `govulncheck` is more
// thorough, but needs network access.
var minVersions = map[string]string{
	// v0.57.0: expansion of HTTP/3 header fields; v0.54.1: panic on an unfinished
	// handshake; v0.48.2 and before: floods of control frames.
	"github.com/quic-go/quic-go":     "v0.57.0",
	"golang.org/x/net":               "v0.45.0",
	"golang.org/x/crypto":            "v0.45.0",
	"github.com/golang-jwt/jwt/v5":   "v5.2.2",
	"google.golang.org/protobuf":     "v1.33.0",
	"github.com/prometheus/common":   "v0.44.0",
	"github.com/cespare/xxhash/v2":   "v2.0.0",
	"github.com/cenkalti/backoff/v5": "v5.0.0",
}

// Modules that parse untrusted input are pinned at versions without known vulnerabilities.
func TestPinnedVersions(t *testing.T) {
	b, err := os.ReadFile("../../../go.mod")
	if err != nil {
		t.Fatal(err)
	}
	pinned := map[string]string{}
	for _, m := range regexp.MustCompile(`(?m)^(?:require )?\s*(\S+) (v\S+)`).FindAllStringSubmatch(string(b), -1) {
		pinned[m[1]] = m[2]
	}
	for module, floor := range minVersions {
		have, ok := pinned[module]
		if !ok && module != "github.com/quic-go/quic-go" {
			continue // no longer a dependency
		}
		if older(have, floor) {
			t.Errorf("%s is pinned at %q, below %s", module, have, floor)
		}
	}
	for _, m := range regexp.MustCompile(`(?m)^(?:replace )?\s*(\S+)(?: v\S+)? => `).FindAllStringSubmatch(string(b), -1) {
		if _, held := minVersions[m[1]]; held {
			t.Errorf("go.mod replaces %s, so that its version says nothing", m[1])
		}
	}
}

// older compares two versions that have no pre-release suffix.
func older(a, b string) bool {
	x, y := numbers(a), numbers(b)
	for i := range x {
		if x[i] != y[i] {
			return x[i] < y[i]
		}
	}
	return false
}

func numbers(v string) (n [3]int) {
	v, _, _ = strings.Cut(strings.TrimPrefix(v, "v"), "-")
	for i, part := range strings.SplitN(v, ".", 3) {
		n[i], _ = strconv.Atoi(part) // a non-numeric part sorts first
	}
	return n
}
