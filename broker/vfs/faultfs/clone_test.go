package faultfs

import (
	"errors"
	"io/fs"
	"testing"

	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/internal/testkit"
)

func TestCloneRetainsUnflushedChanges(t *testing.T) {
	original := New(1)
	testkit.Must(t, vfs.WriteFileAtomic(original, "/synced", []byte("a"), 0o600))
	testkit.Must(t, vfs.WriteFileUnsynced(original, "/cached", []byte("b"), 0o600))
	clone := original.Clone(1)
	testkit.Must(t, original.Remove("/synced"))
	if b, err := vfs.ReadFile(clone, "/cached"); err != nil || string(b) != "b" {
		t.Errorf("unflushed file: %q, %v", b, err)
	}
	image := clone.CrashImage(Drop, 1)
	if b, err := vfs.ReadFile(image, "/synced"); err != nil || string(b) != "a" {
		t.Errorf("flushed file after a power loss: %q, %v", b, err)
	}
	if _, err := image.Stat("/cached"); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("unflushed file after a power loss: %v", err)
	}
}
