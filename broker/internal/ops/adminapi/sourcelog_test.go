package adminapi

import (
	"testing"

	"felix.dev/felix/broker/internal/lifecycle/backend"
	"felix.dev/felix/broker/seglog"
)

// countingArchive is an endless log of equal records that counts the records it reads.
type countingArchive struct {
	backend.Archive

	frame []byte
	read  int
}

func (a *countingArchive) StoredRecords(from uint64, maxBytes int) (records []seglog.Record, _ seglog.CompactionMarks, _ error) {
	for i := range max(1, maxBytes/(recordOverhead+len(a.frame))) {
		records = append(records, seglog.Record{Kind: seglog.KindEvents, Base: from + uint64(i), Count: 1, Frame: a.frame})
	}
	a.read += len(records)
	return records, seglog.CompactionMarks{}, nil
}

func TestBackupPageHasEveryRecordThatWasRead(t *testing.T) {
	log := &countingArchive{frame: make([]byte, 400<<10)}
	page, _, err := (&logRequest{Stored: true}).readPage(log, 0, 100)
	if err != nil || len(page) != log.read {
		t.Errorf("read a page of the default size: got %d records and error %v, want the %d that were read", len(page), err, log.read)
	}
}
