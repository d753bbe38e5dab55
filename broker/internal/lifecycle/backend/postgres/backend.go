package postgres

import (
	"fmt"
	"iter"
	"path/filepath"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/lifecycle/backend"
	"felix.dev/felix/broker/pglog"
)

// Backend implements backend.Backend for streams stored in PostgreSQL.
type Backend struct {
	Env       *backend.Env
	Databases *pglog.Databases
	// Dir is the root directory of the DSN files, with a subdirectory for each tenant. If Flat is set, the files of all
	// tenants are directly in Dir. If Dir is empty, a stream may name any absolute path.
	Dir  string
	Flat bool
	// ShareFiles lets a tenant name a file that other tenants use, if Dir is empty. Streams lists the existing streams.
	ShareFiles bool
	Streams    iter.Seq[*catalog.StreamSpec]
}

// Validate implements backend.Backend. It rejects a DSN file that the stream's tenant may not use.
func (b *Backend) Validate(spec *catalog.StreamSpec) error {
	path, err := b.dsnPath(spec)
	if err != nil || b.Dir != "" || b.ShareFiles {
		return err
	}
	return b.checkUnshared(spec.Name.Tenant, path)
}

// Open implements backend.Backend.
func (b *Backend) Open(*catalog.Entry) backend.Stream { return &databaseStream{Backend: b} }

// dsnPath resolves a stream's DSN file and confines it to the tenant's files.
func (b *Backend) dsnPath(spec *catalog.StreamSpec) (string, error) {
	name, dir := spec.Database.DSNFile, filepath.Join(b.Dir, spec.Name.Tenant)
	switch {
	case b.Flat:
		file, err := admin.FlatDSNFile(spec.Name.Tenant, name)
		if err != nil {
			return "", err
		}
		return filepath.Join(b.Dir, file), nil
	case b.Dir == "" && filepath.IsAbs(name):
		return filepath.Clean(name), nil
	case b.Dir == "":
		return "", fmt.Errorf("DSN file %q: must be an absolute path", name)
	case filepath.IsAbs(name):
		rel, err := filepath.Rel(dir, name)
		if err == nil && rel != "." && filepath.IsLocal(rel) {
			return filepath.Clean(name), nil
		}
	case name != "." && filepath.IsLocal(name):
		return filepath.Join(dir, name), nil
	}
	return "", fmt.Errorf("DSN file %q: this tenant's streams can only use files in %s", name, dir)
}
