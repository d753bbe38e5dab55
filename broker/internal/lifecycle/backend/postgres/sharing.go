package postgres

import (
	"fmt"
	"os"
	"path/filepath"

	"felix.dev/felix/broker/catalog"
)

// checkUnshared returns an error if only other tenants have streams on the DSN file at path, under any of its names.
func (b *Backend) checkUnshared(tenant, path string) error {
	info, statErr := os.Stat(path) // a missing file has only one name
	same := map[string]bool{path: true}
	taken := false
	for spec := range b.Streams {
		if spec.Durability != catalog.Postgres {
			continue
		}
		other := filepath.Clean(spec.Database.DSNFile)
		if _, compared := same[other]; !compared && statErr == nil {
			otherInfo, err := os.Stat(other)
			same[other] = err == nil && os.SameFile(info, otherInfo)
		}
		if same[other] && spec.Name.Tenant == tenant {
			return nil
		}
		taken = taken || same[other]
	}
	if taken {
		return fmt.Errorf("DSN file %q: another tenant uses it; give each tenant its own file, or set postgres.share_files on the brokers", path)
	}
	return nil
}
