package felix

import (
	"testing"

	"felix.dev/felix/internal/copy/backup"
)

func TestBackupStatusNamesPartialCopies(t *testing.T) {
	b := backup.Summary{Streams: 3, Partial: map[string]backup.Partial{"t/n/b": "drill", "t/n/a": "incomplete"}}
	if got, want := backupStatus(b, "complete"), "partial: t/n/a (incomplete) and 1 more"; got != want {
		t.Errorf("status of %+v: got %q, want %q", b, got, want)
	}
}
