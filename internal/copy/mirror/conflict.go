package mirror

import (
	"errors"
	"fmt"

	"felix.dev/felix/broker/admin"
)

// stopError is a conflict between two logs that no retry can resolve.
type stopError struct {
	reason    string
	overtaken bool
}

func (e stopError) Error() string { return e.reason }

const errLayout = transientError("shards are being added to the source")

// checkPage returns an error unless a page can continue a standby's shard that ends at end.
func checkPage(page *admin.LogPage, end uint64, dst *admin.Stream) error {
	switch {
	case page.Shards == 0: // the page may be unsynced, or from a deposed leader
		return errors.New("the response lacks the Felix-Shards header; check the source shard for a disk failure, upgrade all brokers of the source, and check that no proxy removes it")
	case page.NextOffset < end:
		return stopError{reason: fmt.Sprintf("the source has diverged: it lost records and ends at offset %d, but the standby ends at %d", page.NextOffset, end)}
	case page.OldestOffset > end:
		return stopError{overtaken: true, reason: fmt.Sprintf("retention or a trim has overtaken the standby: the source removed offsets %d to %d before they were copied", end, page.OldestOffset-1)}
	case page.Shards > dst.Spec.Shards, page.SealedEpoch > dst.EndedEpochs:
		return errLayout
	}
	return nil
}

// rejectedHistory returns the broker's explanation if err means that the source's records do not continue the standby's.
func rejectedHistory(err error) (reason string, ok bool) {
	e, ok := errors.AsType[*admin.Error](err)
	switch {
	case !ok || e.Detail == nil:
	case e.Detail.Reason == admin.ReasonDiverged:
		return "the source has diverged: " + e.Message, true
	case e.Detail.Reason == admin.ReasonOvertaken:
		return "compaction has overtaken the standby: " + e.Message, true
	}
	return "", false
}
