package cli

import (
	"context"
	"fmt"
	"strconv"

	"github.com/spf13/cobra"

	"felix.dev/felix/client"
	"felix.dev/felix/cmd/felix/internal/term"
)

type deadLetter struct {
	Shard  uint32 `json:"shard"`
	Offset uint64 `json:"offset"`
}

// deadLetters returns the offsets given as arguments or, without arguments, all of the group's dead letters.
func (g selectedGroup) deadLetters(ctx context.Context) ([]deadLetter, error) {
	letters := []deadLetter{}
	for _, text := range g.args {
		offset, err := strconv.ParseUint(text, 10, 64)
		if err != nil {
			return nil, usagef("offset %q: expected a number", text)
		}
		letters = append(letters, deadLetter{g.shards[0], offset})
	}
	if len(letters) > 0 {
		return letters, g.requireOneShard()
	}
	found := false
	err := g.forEachShard(func(shard uint32) error {
		info, err := g.Describe(ctx, shard)
		if found = found || info.Exists; info.DeadLetters == 0 {
			return err
		}
		offsets, err := g.DeadLetters(ctx, shard)
		for _, offset := range offsets {
			letters = append(letters, deadLetter{shard, offset})
		}
		return err
	})
	if err == nil && !found {
		err = g.notFoundError()
	}
	return letters, err
}

func (a *app) groupDeadLetters() *cobra.Command {
	cmd := &cobra.Command{
		Use: "dead-letters STREAM GROUP", Short: "List the records that a group failed to process",
		Long:    "List a group's dead letters. Print one with 'felix sub STREAM --shard SHARD --from OFFSET --count 1'.",
		Example: "  felix group dead-letters orders billing", Args: checkArgs(cobra.ExactArgs(2)),
	}
	output := outputFlag(cmd)
	return a.withGroup(cmd, func(ctx context.Context, g selectedGroup) error {
		letters, err := g.deadLetters(ctx)
		if err != nil {
			return err
		}
		return printAs(a.env.Stdout, output.value, letters, func() *term.Table {
			t := term.NewTable(">SHARD", ">OFFSET")
			for _, l := range letters {
				t.Row(l.Shard, l.Offset)
			}
			return t
		})
	})
}

func (a *app) deadLetterAction(verb, short, past string, act func(*client.Group, context.Context, uint32, uint64) error) *cobra.Command {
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
		letters, err := g.deadLetters(ctx)
		if err != nil {
			return err
		}
		for i, l := range letters {
			if err := act(g.Group, ctx, l.Shard, l.Offset); err != nil {
				return fmt.Errorf("%s %d of %d dead letters: shard %d: %w", past, i, len(letters), l.Shard, err)
			}
		}
		_, err = fmt.Fprintln(a.env.Stdout, past, term.Plural(len(letters), "dead letter"))
		return err
	})
}
