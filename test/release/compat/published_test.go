//go:build compat && conformance

package compat

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/proc"
)

// TestPublishedClientsDuringAnUpgrade connects the Python and Rust clients to each follower of a shard, after each step of a
// rolling upgrade. They open more subscriptions than a leader serves before it spreads them.
func TestPublishedClientsDuringAnUpgrade(t *testing.T) {
	dir := filepath.Join(current.dir, "test", "interop", "conformance")
	install := func(script string) string {
		path, err := proc.Runner{Dir: dir}.Try(t.Context(), filepath.Join(dir, script), "--install")
		testkit.Must(t, err)
		return strings.TrimSpace(path)
	}
	programs := map[string][]string{"Python": {install("run.sh"), filepath.Join(dir, "crowd.py")}, "Rust": {install("rust.sh")}}
	t.Run("redirected", func(t *testing.T) { upgradeWithClients(t, programs, false) })
	t.Run("always_proxy", func(t *testing.T) { upgradeWithClients(t, programs, true) })
}

func upgradeWithClients(t *testing.T, programs map[string][]string, alwaysProxy bool) {
	const subscribers = 100
	d := newCluster(t, releases[2], 3) // the last release without follower reads
	for _, b := range d.brokers {
		config := readYAML(t, b.config)
		cluster := as[object](config["cluster"])
		cluster["groups"], cluster["always_proxy"] = 1, alwaysProxy
		b.writeConfig(t, config)
	}
	d.startAll(t, d.released)
	d.felix(t, d.released, "stream", "create", "s", "--durability", "Quorum")
	tokenFile := filepath.Join(t.TempDir(), "token")
	testkit.Must(t, os.WriteFile(tokenFile, []byte(d.token), 0o600))
	followers := func() []int {
		d.awaitPreferredLeaders(t)
		status, err := d.status(t.Context(), d.brokers[1])
		testkit.Must(t, err)
		return slices.DeleteFunc([]int{0, 1, 2}, func(i int) bool { return d.brokers[i].name == status.Groups[1].Leader })
	}

	// The leader is second, so that it meets followers of both builds before and after its upgrade.
	f := followers()
	for step, next := range []int{f[0], 3 - f[0] - f[1], f[1]} {
		stop(t, syscall.SIGTERM, d.brokers[next])
		d.start(t, d.brokers[next], current)
		d.awaitHealthy(t)
		wantReads := alwaysProxy && step == len(d.brokers)-1
		for language, program := range programs {
			before := d.followerReads(t)
			for _, i := range followers() {
				t.Logf("%s through %s after the upgrade of %s", language, d.brokers[i].name, d.brokers[next].name)
				args := []string{d.client.Addrs[i], d.client.CAFile, tokenFile, "s", strconv.Itoa(subscribers)}
				output(t, d.cli.Start(t, program[0], slices.Concat(program[1:], args)...))
			}
			if got := d.followerReads(t) - before; (got > 0) != wantReads {
				t.Errorf("follower reads of %s with %d current brokers: got %d, want any: %t", language, step+1, got, wantReads)
			}
		}
	}
}
