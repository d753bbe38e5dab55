package datadir

import (
	"fmt"
	"path/filepath"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/base/capability"
	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/internal/format/inventory"
)

// baselineMarker is a file whose presence means that a standalone broker is still finalized at capability.Baseline. The
// catalog cannot store this, because release 0.1.0 drops unknown fields when it rewrites the catalog.
const baselineMarker = "unfinalized"

// StandaloneVersion returns the finalized version of a standalone broker's data, or 0 if the directory is new. Call it
// before start-up creates any file. It writes nothing.
//
// Releases up to 0.2.0 stored no version, so it is inferred from the files. Only 0.2.0 created the inventory.
func StandaloneVersion(volume, logs vfs.FS, dir string) (capability.Version, error) {
	exists := func(fsys vfs.FS, name string) bool {
		_, err := fsys.Stat(filepath.Join(dir, name))
		return err == nil
	}
	var v capability.Version
	switch {
	case exists(volume, baselineMarker):
		v = capability.Baseline
	case exists(logs, inventory.Dir):
		v = capability.Implicit
	case exists(volume, ResetKeyFile):
		v = capability.Baseline
	}
	if !exists(volume, CatalogFile) {
		return v, nil
	}
	c, err := catalog.Open(catalog.Config{FS: volume, Path: filepath.Join(dir, CatalogFile)})
	if err != nil {
		return 0, err
	}
	return max(v, capability.Version(c.FormatVersion())), nil
}

// MarkVersion writes or removes the marker that StandaloneVersion reads. Call it before the inventory is created.
func MarkVersion(volume vfs.FS, dir string, finalized capability.Version) error {
	path := filepath.Join(dir, baselineMarker)
	_, err := volume.Stat(path)
	switch marked := err == nil; {
	case marked == (finalized == capability.Baseline):
		return nil
	case marked:
		if err := removeIfExists(volume, path); err != nil {
			return err
		}
		return syncDir(volume, dir)
	}
	if err := vfs.WriteFileAtomic(volume, path, nil, 0o640); err != nil {
		return fmt.Errorf("broker: data directory: %w", err)
	}
	return nil
}
