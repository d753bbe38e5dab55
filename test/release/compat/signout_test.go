//go:build compat

package compat

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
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

// TestSignOutsInAMixedCluster verifies that an upgraded broker stores no sign-out that its peers of 0.5.0 would ignore.
func TestSignOutsInAMixedCluster(t *testing.T) {
	t.Parallel()
	released := releases[4]
	d := newCluster(t, released, 2)
	d.startAll(t, released)
	d.awaitHealthy(t)
	upgrade := func(b *broker) {
		stop(t, syscall.SIGTERM, b)
		d.start(t, b, current)
		d.awaitHealthy(t)
	}
	signOut := admin.SignOutRequest{Tenant: d.client.Tenant, Subject: "ann", ID: "1", Expires: time.Now().Add(time.Hour)}
	upgrade(d.brokers[0])
	if _, err := d.admin().SignOut(t.Context(), signOut); !errors.Is(err, &admin.Error{Code: admin.CodeRefused}) {
		t.Errorf("sign out in a mixed cluster: got %v, want %s", err, admin.CodeRefused)
	}
	d.wantFinalized(t, released.format)
	upgrade(d.brokers[1])
	d.felix(t, current, "cluster", "finalize")
	if result, err := d.admin().SignOut(t.Context(), signOut); err != nil || len(result.Unconfirmed) > 0 {
		t.Errorf("sign out after finalizing: got %+v, %v, want it confirmed by both brokers", result, err)
	}
}
