package adminapi

import (
	"context"
	"errors"
	"time"

	"felix.dev/felix/broker/cluster"
)

// electionWait is how long an update waits for a metadata leader. It equals the default timeout of a proposal.
const electionWait = 10 * time.Second

// syncAcrossElection is like Cluster.Sync, but retries for electionWait. The first attempts are short, because a failed
// leader may never respond.
func (a Streams) syncAcrossElection(ctx context.Context) error {
	if a.Peers == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, electionWait)
	defer cancel()
	for timeout := time.Second; ; {
		attempt, cancel := context.WithTimeout(ctx, timeout)
		err := a.Peers.Cluster.Sync(attempt)
		if attempt.Err() != nil {
			timeout *= 2
		}
		cancel()
		e, classified := errors.AsType[*cluster.Error](err)
		if err == nil || classified && !e.Retry {
			return err
		}
		if !classified {
			err = unavailableError("the metadata leader did not respond: %v", err)
		}
		if !awaitRetry(ctx) {
			return err
		}
	}
}
