//go:build chaos

package process

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/auth"
	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/chaoskit"
	"felix.dev/felix/internal/testkit/workload"
)

// The steps of the ageing test that fill the catalog and other structures of a whole broker. Their numbers are the
// limits in docs/reference/limits.md.

const otherTenant = "other"

// newOtherTenant returns the key file of otherTenant, and a function that issues its tokens.
func newOtherTenant(t *testing.T) (keys string, mint func(subject string) (string, error)) {
	key, err := auth.GenerateKey(nil)
	testkit.Must(t, err)
	set, err := auth.NewKeySet(key.Public())
	testkit.Must(t, err)
	keys = filepath.Join(t.TempDir(), "other.jwks")
	testkit.Must(t, auth.WriteJWKS(vfs.OS, keys, set))
	return keys, func(subject string) (string, error) {
		return auth.Mint(key, auth.Claims{
			Subject: subject, Tenant: otherTenant, IssuedAt: time.Now(), Expires: time.Now().Add(time.Hour),
			Permissions: []string{"stream.manage:stream:" + otherTenant + "/*", "stream.subscribe:stream:" + otherTenant + "/*"},
		})
	}
}

func (a *ageing) fillTokenCaches() {
	const valid, rejected = 4200, 1100
	_, mintUnknown := newOtherTenant(a.T)
	list := func(ctx context.Context, mint func(string) (string, error), i int) error {
		token, err := mint(strconv.Itoa(i))
		if err == nil {
			_, err = (&admin.Client{BaseURL: a.api.BaseURL, HTTP: a.api.HTTP, Token: token}).Streams(ctx, otherTenant, workload.Namespace)
		}
		return err
	}
	a.each("valid token", valid, func(ctx context.Context, i int) error { return list(ctx, a.mint, i) })
	a.each("token of an unknown key", rejected, func(ctx context.Context, i int) error {
		err := list(ctx, mintUnknown, i)
		if e, ok := errors.AsType[*admin.Error](err); !ok || e.Code != admin.CodeUnauthenticated {
			return errors.Join(errors.New("want the code unauthenticated"), err)
		}
		return nil
	})
}

func (a *ageing) fillTerms() {
	const terms = 1040
	for i := range terms {
		testkit.Must(a.T, a.Administer(func(ctx context.Context, _ *admin.Client) error {
			return a.api.TransferLeader(ctx, 1, a.Members[(i+1)%2].NodeID(), "")
		}))
	}
	status, err := a.Status()
	testkit.Must(a.T, err)
	if got := status.Groups[1].Term; got <= 1024 {
		a.T.Errorf("term after %d transfers: got %d, want more than 1024", terms, got)
	}
}

func (a *ageing) historyBytes(structure string) float64 {
	return a.scrape(a.Members[0])[`felix_history_bytes{structure="`+structure+`"}`]
}

func (a *ageing) createMemoryStream(ctx context.Context, name string) error {
	_, _, err := a.api.CreateStream(ctx, admin.StreamSpec{Name: chaoskit.AdminName(name), Durability: "Memory"}, "")
	return err
}

func (a *ageing) fillTombstones() {
	sizesAfter := func(first, n int) []float64 {
		a.each("create and delete stream", n, func(ctx context.Context, i int) error {
			name := fmt.Sprintf("deleted%05d", first+i)
			return errors.Join(a.createMemoryStream(ctx, name), a.api.DeleteStream(ctx, chaoskit.AdminName(name)))
		})
		return []float64{a.historyBytes("tombstones"), a.historyBytes("deleted_incarnations")}
	}
	atLimit := sizesAfter(0, 10_000)
	a.expectEqual("size of tombstones and deleted incarnations beyond their limits", sizesAfter(10_000, 50), atLimit)
	if got := min(atLimit[0], atLimit[1]); got < 512<<10 {
		a.T.Errorf("size of tombstones or deleted incarnations: got %.0f, want at least 512 KiB", got)
	}
}

func (a *ageing) fillShardHistory() {
	a.Create("grown", "Quorum")
	for n := uint32(2); n <= 256; n++ {
		_, err := a.api.UpdateStream(a.T.Context(), chaoskit.AdminName("grown"), admin.StreamChange{Shards: &n})
		testkit.Must(a.T, err)
	}
	a.checks[chaoskit.AdminName("grown")] = func() { a.expectEqual("shards after 255 additions", len(a.shards("grown")), 256) }
}

// fillMetricSeries relies on the groups of fillGroups.
func (a *ageing) fillMetricSeries() {
	a.each("create stream", 500, func(ctx context.Context, i int) error { return a.createMemoryStream(ctx, "idle"+strconv.Itoa(i)) })
	counts := map[string]int{}
	for series := range a.scrape(a.Leader("groups", 0)) {
		name, _, _ := strings.Cut(series, "{")
		counts[name]++
	}
	a.expectEqual("series of a stream metric, with the one for all further streams", counts["felix_log_bytes"], 501)
	a.expectEqual("series of a group metric", counts["felix_consumer_group_lag_records"], 2000)
}
