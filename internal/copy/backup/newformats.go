package backup

import (
	"errors"
	"fmt"
	"slices"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/internal/format/logpage"
	"felix.dev/felix/internal/format/shardstate"
)

// explainRejectedRecords adds the remedy to the error of an import. Earlier releases reject newer formats as malformed.
func explainRejectedRecords(err error, records []seglog.Record) error {
	if isInvalidRequest(err) && slices.ContainsFunc(records, logpage.IsCompacted) {
		return needsVersion(8, err, "compacted logs")
	}
	if isInvalidRequest(err) && slices.ContainsFunc(records, func(r seglog.Record) bool {
		events, _ := logpage.Events(&r) // the chunk was validated when it was read
		return events.Meta.HasFields()
	}) {
		return needsVersion(7, err, "records of Kafka producers")
	}
	return err
}

// explainRejectedState is like explainRejectedRecords for a page of shard state.
func explainRejectedState(err error, page []byte) error {
	if !isInvalidRequest(err) {
		return err
	}
	changes, _ := shardstate.ParseChanges(page) // the restore encoded the page
	for _, c := range changes {
		switch {
		case c.IsCompaction():
			return needsVersion(8, err, "compacted logs")
		case c.IsKafkaOffset():
			return needsVersion(7, err, "offsets of Kafka groups")
		case c.IsMessageID():
			return needsVersion(7, err, "message IDs")
		case c.Table == shardstate.TableCounterExpiry:
			return needsVersion(7, err, "counters with a TTL")
		}
	}
	return err
}

func isInvalidRequest(err error) bool {
	e, ok := errors.AsType[*admin.Error](err)
	return ok && e.Code == admin.CodeInvalidRequest
}

func needsVersion(version int, err error, what string) error {
	return fmt.Errorf("the backup has %s, which need upgraded brokers at format version %d (see 'felix cluster finalize'): %w", what, version, err)
}
