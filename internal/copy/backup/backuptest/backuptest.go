package backuptest

import (
	"context"
	"slices"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/copy/backup"
	"felix.dev/felix/internal/copy/objstore"
)

// selection is a broker that lists only some streams.
type selection struct {
	*admin.Client

	names []admin.Name
}

func (s selection) Entries(ctx context.Context) ([]admin.Stream, error) {
	streams, err := s.Client.Entries(ctx)
	return slices.DeleteFunc(streams, func(st admin.Stream) bool { return !slices.Contains(s.names, st.Spec.Name) }), err
}

// Create backs up the given streams to a directory.
func Create(ctx context.Context, dir string, from *admin.Client, streams ...admin.Name) error {
	return withRepository(dir, func(r *backup.Repository) error {
		_, err := r.Create(ctx, selection{from, streams}, backup.CreateOptions{})
		return err
	})
}

// Restore restores streams as they were at until, or from the newest backup if until is zero.
func Restore(ctx context.Context, dir string, to *admin.Client, until time.Time) error {
	return withRepository(dir, func(r *backup.Repository) error {
		_, err := r.Restore(ctx, to, backup.RestoreOptions{Until: until})
		return err
	})
}

func withRepository(dir string, f func(*backup.Repository) error) error {
	store, err := objstore.Open(dir, objstore.S3Options{})
	if err != nil {
		return err
	}
	defer store.Close()
	return f(&backup.Repository{Store: store, Now: time.Now, Progress: func(int) {}})
}
