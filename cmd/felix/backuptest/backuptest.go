package backuptest

import (
	"context"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/copy/backup/backuptest"
	"felix.dev/felix/internal/copy/mirror"
)

// Mirror implements the commands of `felix mirror`.
type Mirror = mirror.Mirror

// Create backs up the given streams to a directory.
func Create(ctx context.Context, dir string, from *admin.Client, streams ...admin.Name) error {
	return backuptest.Create(ctx, dir, from, streams...)
}

// Restore restores streams as they were at until, or from the newest backup if until is zero.
func Restore(ctx context.Context, dir string, to *admin.Client, until time.Time) error {
	return backuptest.Restore(ctx, dir, to, until)
}
