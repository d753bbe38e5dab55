package metadata

import (
	"felix.dev/felix/broker/internal/base/capability"
	"felix.dev/felix/broker/internal/lifecycle/datadir"
)

// FinalizeNew is like Finalize, for a broker that has no data yet.
func (f *File) FinalizeNew(v capability.Version) error {
	if err := f.catalog.FinalizeNew(int(v)); err != nil {
		return err
	}
	return f.Finalize(v)
}

// Finalize stores v as a standalone broker's format version and enables that version's formats. It never downgrades.
func (f *File) Finalize(v capability.Version) error {
	if err := f.catalog.Finalize(int(v)); err != nil {
		return err
	}
	f.gate.Advance(v)
	if f.dataDir == "" {
		return nil
	}
	return f.reserve.Do(func() error { return datadir.MarkVersion(f.volume, f.dataDir, f.gate.Finalized()) })
}
