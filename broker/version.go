package broker

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"

	"felix.dev/felix/broker/cluster"
	"felix.dev/felix/broker/internal/base/capability"
	"felix.dev/felix/broker/internal/lifecycle/datadir"
	"felix.dev/felix/broker/internal/lifecycle/metadata"
)

// checkVersion rejects a data directory whose finalized format version this release does not support. It also sets
// standaloneVersion. It runs before any stored data is changed.
func (b *Broker) checkVersion() (err error) {
	if b.cfg.Relay != nil {
		return nil
	}
	var finalized capability.Version
	if b.cfg.Cluster != nil {
		book, err := cluster.OpenBook(b.cfg.FS, b.cfg.DataDir)
		if errors.Is(err, &cluster.Error{Code: cluster.CodeVersion}) {
			return err
		}
		if err == nil { // other errors mean a corrupt file, which a later start-up step quarantines or reports
			finalized = capability.Version(book.Finalized())
		}
	}
	if _, err := b.cfg.Volume.Stat(b.cfg.path(datadir.CatalogFile)); b.cfg.Cluster == nil || !errors.Is(err, fs.ErrNotExist) {
		if b.standaloneVersion, err = datadir.StandaloneVersion(b.cfg.Volume, b.cfg.FS, b.cfg.DataDir); err != nil {
			return err
		}
	}
	if err := capability.CheckSupported(b.capabilities.Supported(), max(finalized, b.standaloneVersion)); err != nil {
		return fmt.Errorf("broker: %s: %w", b.cfg.DataDir, err)
	}
	return nil
}

// restoreVersion finalizes a standalone broker at the format version of its data, or at the newest version if it has no
// data. It reports whether the version was written to disk, which can fail if the disk is full.
func (b *Broker) restoreVersion(store *metadata.File) (stored bool) {
	gate := b.capabilities
	gate.OnImplicit(func() error {
		err := store.Finalize(capability.Implicit)
		if err == nil {
			b.log.Info("the format version is finalized, because a request or an existing log needed it", slog.Int("version", int(capability.Implicit)))
		}
		return err
	})
	finalize := store.Finalize
	if b.standaloneVersion == 0 {
		finalize = store.FinalizeNew
	}
	err := finalize(cmp.Or(b.standaloneVersion, gate.Supported()))
	if err != nil {
		b.log.Warn("failed to store the finalized format version; retrying at the next start", slog.Any("error", err))
		gate.Advance(cmp.Or(b.standaloneVersion, capability.Implicit))
	}
	return err == nil
}
