package felix

import (
	"context"
	"fmt"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"felix.dev/felix/client"
	"felix.dev/felix/internal/text/term"
)

// pendingRetry is an element of the list that `felix group retries` prints.
type pendingRetry struct {
	Shard       uint32    `json:"shard"`
	Offset      uint64    `json:"offset"`
	Key         string    `json:"key,omitempty"`
	KeyBase64   []byte    `json:"key_base64,omitempty"`
	Failures    uint32    `json:"failures"`
	MaxAttempts uint32    `json:"max_attempts"`
	LastError   string    `json:"last_error,omitempty"`
	Claimed     bool      `json:"claimed,omitempty"`
	NextAttempt time.Time `json:"next_attempt,omitzero"`
	Waiting     uint32    `json:"waiting,omitempty"`
	Suspect     bool      `json:"suspect,omitempty"`
}

func newPendingRetry(r client.PendingRetry) pendingRetry {
	out := pendingRetry{
		Shard: r.Shard, Offset: r.Offset, Failures: r.Failures, MaxAttempts: r.MaxAttempts, LastError: r.LastError,
		Claimed: r.Claimed, NextAttempt: r.NextAttempt.UTC(), Waiting: r.Waiting, Suspect: r.Suspect,
	}
	if utf8.Valid(r.Key) {
		out.Key = string(r.Key)
	} else {
		out.KeyBase64 = r.Key
	}
	return out
}

func formatNextAttempt(r client.PendingRetry) string {
	switch {
	case r.Claimed:
		return "in progress"
	case r.NextAttempt.IsZero():
		return "due"
	}
	return r.NextAttempt.UTC().Format(time.RFC3339)
}

func retryNote(r client.PendingRetry) string {
	if r.Suspect {
		return "suspect: may have crashed a worker, so it starts in isolation"
	}
	return ""
}

func (a *app) groupRetries() *cobra.Command {
	cmd := &cobra.Command{
		Use: "retries STREAM GROUP", Short: "List the failing records and the keys that they block",
		Long: `List the unfinished records that have failed or whose claims have expired, with their last error and next attempt.
WAITING counts the records that an ordered group has read and that wait behind the record in the same shard.`,
		Example: "  felix group retries orders billing", Args: checkArgs(cobra.ExactArgs(2)),
	}
	output := outputFlag(cmd)
	limit := cmd.Flags().Uint("limit", 0, "maximum number of records to list, or 0 for all")
	return a.withGroup(cmd, func(ctx context.Context, g selectedGroup) error {
		if err := g.requireExists(ctx); err != nil {
			return err
		}
		retries := []pendingRetry{}
		t := term.NewTable(">SHARD", ">OFFSET", "?KEY", ">FAILURES", ">WAITING", "NEXT-ATTEMPT", "?LAST-ERROR", "?NOTE")
		failure := g.forEachShard(func(shard uint32) error {
			for r, err := range g.ReadRetries(ctx, shard) {
				if err != nil || *limit > 0 && uint(len(retries)) == *limit {
					return err
				}
				retries = append(retries, newPendingRetry(r))
				t.Row(shard, r.Offset, preview(r.Key, 24), fmt.Sprintf("%d/%d", r.Failures, r.MaxAttempts), r.Waiting,
					formatNextAttempt(r), preview([]byte(r.LastError), 80), retryNote(r))
			}
			return nil
		})
		return a.printShardItems(output.value, retries, t, uint(len(retries)), "no failing records", failure)
	})
}
