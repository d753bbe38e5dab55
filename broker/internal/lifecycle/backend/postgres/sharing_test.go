package postgres

import (
	"os"
	"slices"
	"testing"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/internal/testkit"
)

func TestTenantCannotUseAnotherTenantsDSNFile(t *testing.T) {
	dir := t.TempDir() + "/"
	for _, file := range []string{"shop", "unused"} {
		testkit.Must(t, os.WriteFile(dir+file, nil, 0o600))
	}
	testkit.Must(t, os.Symlink(dir+"shop", dir+"symlink"))
	testkit.Must(t, os.Link(dir+"shop", dir+"hardlink"))
	spec := func(tenant, file string) *catalog.StreamSpec {
		return &catalog.StreamSpec{Name: catalog.Name{Tenant: tenant}, Durability: catalog.Postgres, Database: catalog.Database{DSNFile: dir + file}}
	}
	existing := slices.Values([]*catalog.StreamSpec{spec("shop", "shop"), spec("shop", "missing"), spec("shop", "common"), spec("bank", "common")})
	for file, allowed := range map[string]bool{
		"shop": false, "a/../shop": false, "symlink": false, "hardlink": false, "missing": false, "unused": true, "common": true,
	} {
		for _, share := range []bool{false, true} {
			b := Backend{Streams: existing, ShareFiles: share}
			if err, want := b.Validate(spec("bank", file)), allowed || share; (err == nil) != want {
				t.Errorf("Validate of %s with ShareFiles %v returned %v, want allowed: %v", file, share, err, want)
			}
		}
	}
}
