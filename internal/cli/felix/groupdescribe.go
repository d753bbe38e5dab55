package felix

import (
	"cmp"
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/text/term"
	"felix.dev/felix/internal/text/usertext"
)

// groupShard is an element of the list that `felix group describe` prints. It extends admin.ConsumerGroupShard.
type groupShard struct {
	Shard          uint32            `json:"shard"`
	Committed      uint64            `json:"committed"`
	Tail           uint64            `json:"tail"`
	Lag            uint64            `json:"lag"`
	InFlight       uint64            `json:"in_flight"`
	DeadLetters    uint64            `json:"dead_letters"`
	Lost           uint64            `json:"lost"`
	Policy         *wire.GroupPolicy `json:"policy,omitempty"`
	Ordered        bool              `json:"ordered,omitempty"`
	Waiting        uint64            `json:"waiting,omitempty"`
	Held           bool              `json:"held,omitempty"`
	AddingShards   bool              `json:"adding_shards,omitempty"`
	DeferredReason string            `json:"deferred_reason,omitempty"`
	Suspects       uint64            `json:"suspects,omitempty"`
	BlockedReason  string            `json:"blocked_reason,omitempty"`
}

func newGroupShard(shard uint32, i client.GroupInfo) groupShard {
	row := groupShard{
		Shard: shard, Committed: i.Committed, Tail: i.Tail, Lag: i.Lag, InFlight: i.InFlight, DeadLetters: i.DeadLetters,
		Lost: i.Lost, Ordered: i.Settings.Ordered, Waiting: i.Waiting, Held: i.Held, AddingShards: i.AddingShards,
		DeferredReason: i.DeferredReason, Suspects: i.Suspects, BlockedReason: i.BlockedReason,
	}
	if !i.Exists { // the group will start at the shard's oldest record
		row.Committed = i.Tail - min(i.Lag, i.Tail)
	}
	if p := i.Settings.Policy; p != (client.GroupPolicy{}) {
		row.Policy = &wire.GroupPolicy{
			MaxAttempts: p.MaxAttempts, BackoffMS: uint64(p.Backoff.Milliseconds()),
			MaxBackoffMS: uint64(p.MaxBackoff.Milliseconds()), VisibilityMS: uint64(p.Visibility.Milliseconds()),
		}
	}
	return row
}

// groupShardNote explains a shard's row. first is the settings of the first shard that was described.
func groupShardNote(i client.GroupInfo, first client.GroupSettings) string {
	switch {
	case !i.Exists:
		return "not polled yet"
	case i.DeferredReason != "" && i.BlockedReason != "":
		return "receives no new records, and cannot store dead letters (" + usertext.Escape(i.DeferredReason) + "); " + deferralRemedy(i.DeferredReason)
	case i.DeferredReason != "":
		return "cannot store dead letters (" + usertext.Escape(i.DeferredReason) + "), so their records are retried; " + deferralRemedy(i.DeferredReason)
	case i.BlockedReason != "":
		return "receives no new records, because " + explainBlock(i.BlockedReason)
	case i.Settings.Policy != (client.GroupPolicy{}) && i.Settings != first:
		return "has other settings (" + formatGroupSettings(i.Settings) + ") until it is polled, or you repeat 'felix group update'"
	case i.AddingShards:
		return "paused while shards are added; an interrupted addition expires within a minute"
	case i.Suspects > 0:
		return term.Plural(i.Suspects, "suspect") + " of a crash, for which a worker temporarily starts no other record; see 'felix group retries'"
	case i.Held:
		return "some records wait for earlier records, possibly in another shard"
	case i.Waiting > 0:
		return term.Plural(i.Waiting, "record") + " behind an earlier one of the same key, which is running or listed by 'felix group retries'"
	}
	return ""
}

func explainBlock(reason string) string {
	switch reason {
	case wire.ReasonTooManyUnacknowledged:
		return "too many are unacknowledged; check that workers are running and acknowledge their records"
	case wire.ReasonRetryBytes:
		return "the waiting retries fill their memory; fix the failures that 'felix group retries' lists"
	case wire.ReasonOrderedBacklog:
		return "too many wait for their key or a retry; fix the failures that 'felix group retries' lists, or add workers if many keys are waiting"
	case wire.ReasonMemoryFull:
		return "the broker has no memory for them; " + deferralRemedy(reason)
	}
	return "of the limit " + usertext.Escape(reason)
}

func deferralRemedy(reason string) string {
	switch reason {
	case wire.ReasonTooManyDeadLetters, wire.ReasonDeadLetterBytes:
		return "redrive or discard some dead letters"
	case wire.ReasonMemoryFull:
		return "raise the broker's memory limit, or delete keys or caches"
	}
	return "see the broker's log"
}

func (a *app) groupDescribe() *cobra.Command {
	cmd := &cobra.Command{
		Use: "describe STREAM GROUP", Short: "Show a group's policy and its progress on each shard",
		Long: `Show a group's policy and its progress on each shard. All records below COMMITTED are finished. LOST counts the
records that retention, compaction or a trim removed before the group finished them.`,
		Example: "  felix group describe orders billing", Args: checkArgs(cobra.ExactArgs(2)),
	}
	output := outputFlag(cmd)
	return a.withGroup(cmd, func(ctx context.Context, g selectedGroup) error {
		switch kafka, err := g.findForDescribe(ctx); {
		case err != nil:
			return err
		case kafka != nil:
			return g.describeKafkaGroup(output.value, kafka)
		}
		rows := []groupShard{}
		var settings client.GroupSettings
		t := term.NewTable(">SHARD", ">COMMITTED", ">TAIL", ">LAG", ">IN-FLIGHT", ">DEAD-LETTERS", ">LOST", "?NOTE")
		failure := g.forEachShard(func(shard uint32) error {
			info, err := g.Describe(ctx, shard)
			if err != nil {
				t.Row(shard, "-", "-", "-", "-", "-", "-", "unavailable")
				return err
			}
			row, lost := newGroupShard(shard, info), any("-")
			if row.Policy != nil {
				settings, lost = cmp.Or(settings, info.Settings), info.Lost
			}
			rows = append(rows, row)
			t.Row(shard, row.Committed, row.Tail, row.Lag, row.InFlight, row.DeadLetters, lost, groupShardNote(info, settings))
			return nil
		})
		if !hasResults(failure) {
			return failure
		}
		if err := printAs(a.env.Stdout, output.value, rows, func() *term.Table { return t }); err != nil {
			return err
		}
		if output.value == "json" || output.value == "yaml" || settings == (client.GroupSettings{}) {
			return failure
		}
		_, err := fmt.Fprintf(a.env.Stdout, "\nPolicy: %s\n", formatGroupSettings(settings))
		return cmp.Or(failure, err)
	})
}
