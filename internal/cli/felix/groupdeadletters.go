package felix

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"felix.dev/felix/client"
	"felix.dev/felix/internal/text/term"
)

// deadLetter is an element of the list that `felix group dead-letters` prints.
type deadLetter struct {
	Shard    uint32    `json:"shard"`
	Offset   uint64    `json:"offset"`
	Reason   string    `json:"reason,omitempty"`
	Attempts uint32    `json:"attempts,omitempty"`
	FailedAt time.Time `json:"failed_at,omitzero"`
	Stored   bool      `json:"stored,omitempty"`
	// OversizeBytes is the size of a payload that is too large for Record.
	OversizeBytes uint64 `json:"oversize_bytes,omitempty"`
	// Record is nil if the record is unavailable or was not requested.
	Record *jsonRecord `json:"record,omitempty"`
}

func newDeadLetter(l client.DeadLetter) deadLetter {
	out := deadLetter{Shard: l.Shard, Offset: l.Offset, Reason: l.Reason, Attempts: l.Attempts, FailedAt: l.Time.UTC(), Stored: l.Stored}
	if out.OversizeBytes = l.OversizeBytes; l.Metadata != nil {
		out.Record = new(newJSONRecord(l.Shard, client.Event{Offset: l.Offset, HasOffset: true, Payload: l.Payload, Metadata: l.Metadata}))
	}
	return out
}

// addDeadLetterRow adds a dead letter with shortened texts to a table, which escapes them.
func addDeadLetterRow(t *term.Table, l client.DeadLetter, omitRecords bool) {
	var attempts, failed, key, record string
	if !l.Time.IsZero() {
		attempts, failed = fmt.Sprint(l.Attempts), l.Time.UTC().Format(time.RFC3339)
	}
	switch {
	case l.Metadata != nil:
		key, record = preview(l.Metadata.Key, 24), preview(l.Payload, 48)
	case l.OversizeBytes > 0:
		record = "(" + term.Bytes(l.OversizeBytes) + ", too large to copy; still in the stream)"
	case !omitRecords:
		record = "(unavailable)"
	}
	t.Row(l.Shard, l.Offset, attempts, failed, key, preview([]byte(l.Reason), 80), record)
}

// preview returns the first characters of text, or the size of binary data.
func preview(text []byte, characters int) string {
	if !utf8.Valid(text) {
		return "(" + term.Bytes(uint64(len(text))) + ", binary)"
	}
	if utf8.RuneCount(text) > characters {
		return fmt.Sprintf("%.*s…", characters-1, text)
	}
	return string(text)
}

func (a *app) groupDeadLetters() *cobra.Command {
	cmd := &cobra.Command{
		Use: "dead-letters STREAM GROUP", Short: "List the records that a group failed to process",
		Long:    "List a group's dead letters with their reasons and records. The table shortens long texts, and -o json prints them in full.",
		Example: "  felix group dead-letters orders billing\n  felix group dead-letters orders billing --limit 10 -o json",
		Args:    checkArgs(cobra.ExactArgs(2)),
	}
	output := outputFlag(cmd)
	limit := cmd.Flags().Uint("limit", 0, "maximum number of dead letters to list, or 0 for all")
	omitRecords := cmd.Flags().Bool("no-records", false, "omit the records' payloads and metadata")
	return a.withGroup(cmd, func(ctx context.Context, g selectedGroup) error {
		if err := g.requireExists(ctx); err != nil {
			return err
		}
		letters, listed := []deadLetter{}, uint(0)
		t := term.NewTable(">SHARD", ">OFFSET", "?ATTEMPTS", "?FAILED", "?KEY", "?REASON", "?RECORD")
		failure := g.forEachShard(func(shard uint32) error {
			for l, err := range g.ReadDeadLetters(ctx, shard, client.DeadLetterOptions{OmitRecords: *omitRecords}) {
				if err != nil || *limit > 0 && listed == *limit {
					return err
				}
				if listed++; output.value == "json" || output.value == "yaml" {
					letters = append(letters, newDeadLetter(l))
				} else {
					addDeadLetterRow(t, l, *omitRecords)
				}
			}
			return nil
		})
		return a.printShardItems(output.value, letters, t, listed, "no dead letters", failure)
	})
}

// printShardItems prints the items that forEachShard collected before it returned failure, and returns that failure.
func (a *app) printShardItems(format string, items any, t *term.Table, count uint, none string, failure error) (err error) {
	switch {
	case !hasResults(failure):
	case count > 0 || format == "json" || format == "yaml":
		err = printAs(a.env.Stdout, format, items, func() *term.Table { return t })
	case failure == nil:
		_, err = fmt.Fprintln(a.env.Stderr, none)
	}
	return cmp.Or(failure, err)
}

// offsets parses the arguments after STREAM GROUP.
func (g selectedGroup) offsets() ([]uint64, error) {
	offsets := make([]uint64, len(g.args))
	for i, text := range g.args {
		var err error
		if offsets[i], err = strconv.ParseUint(text, 10, 64); err != nil {
			return nil, usagef("offset %q: expected a number", text)
		}
	}
	if len(offsets) == 0 {
		return nil, nil
	}
	return offsets, g.requireOneShard()
}

func (a *app) deadLetterAction(verb, short, past string,
	actOnOne func(*client.Group, context.Context, uint32, uint64) error, actOnAll func(*client.Group, context.Context, uint32) (uint64, error),
) *cobra.Command {
	cmd := &cobra.Command{
		Use: verb + " STREAM GROUP [OFFSET...]", Short: short, Long: short + ". Specify their offsets or --all.",
		Example: fmt.Sprintf("  felix group %s orders billing 17 42 --shard 0\n  felix group %[1]s orders billing --all", verb),
		Args:    checkArgs(cobra.MinimumNArgs(2)),
	}
	all := cmd.Flags().Bool("all", false, "select all dead letters")
	return a.withGroup(cmd, func(ctx context.Context, g selectedGroup) error {
		if *all == (len(g.args) > 0) {
			return usagef("specify either offsets or --all")
		}
		offsets, err := g.offsets()
		if err == nil && *all {
			err = g.requireExists(ctx)
		}
		if err != nil {
			return err
		}
		var count uint64
		if err := g.forEachShard(func(shard uint32) error {
			if *all {
				n, err := actOnAll(g.Group, ctx, shard)
				count += n
				return err
			}
			for _, offset := range offsets {
				if err := actOnOne(g.Group, ctx, shard, offset); err != nil {
					return err
				}
				count++
			}
			return nil
		}); err != nil && hasResults(err) {
			return fmt.Errorf("%s %s, but %w", past, term.Plural(count, "dead letter"), err)
		} else if err != nil {
			return fmt.Errorf("%s %s, then failed: %w", past, term.Plural(count, "dead letter"), err)
		}
		_, err = fmt.Fprintln(a.env.Stdout, past, term.Plural(count, "dead letter"))
		return err
	})
}
