//go:build compat

package compat

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"felix.dev/felix/internal/testkit"
)

// TestSignOutsAfterAnUpgrade verifies that nothing of release 0.5.0 ignores a sign-out without an error.
func TestSignOutsAfterAnUpgrade(t *testing.T) {
	t.Parallel()
	released := releases[4]
	d := newStandalone(t, released)
	d.startAll(t, released)
	d.felix(t, current, "stream", "create", "s")
	wantError := func(with *build, want string, args ...string) {
		t.Helper()
		p := d.cli.Start(t, with.felix, args...)
		if err := p.Wait(t); err == nil || !strings.Contains(p.Stderr(), want) {
			t.Errorf("felix %s: got %v and %q, want an error with %q", args, err, p.Stderr(), want)
		}
	}
	tokenFile := filepath.Join(t.TempDir(), "token")
	token := d.felix(t, current, "token", "mint", "--key", "key.pem", "--tenant", d.client.Tenant, "--subject", "ann", "--all")
	testkit.Must(t, os.WriteFile(tokenFile, []byte(token), 0o600))
	signOut := []string{"token", "sign-out", "@" + tokenFile}
	wantError(current, "a release without sign-outs", signOut...)
	d.roll(t, current)
	wantError(current, "felix cluster finalize", signOut...)
	d.felix(t, current, "cluster", "finalize")

	relay, addr := d.newRelay(t, d.client.Addrs[0], nil)
	d.startRelay(t, relay, released)
	d.felix(t, current, "pub", "s", "before", "--addr", addr, "--token-file", tokenFile)
	wantError(current, "ignores sign-outs", signOut...)
	stop(t, syscall.SIGTERM, relay)

	backups := t.TempDir()
	d.felix(t, current, "backup", "create", backups)
	wantError(released, "signs_out", "backup", "restore", backups)

	stop(t, syscall.SIGKILL, d.brokers...)
	d.wantRefused(t, d.brokers[0], released)
	d.startAll(t, current)
	wantError(released, "revoked", "pub", "s", "after", "--token-file", tokenFile)
}
