package felix

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/rules/shardplan"
	"felix.dev/felix/internal/text/term"
)

// groupSettingFlags contains the flags that `felix group create` and `update` share.
type groupSettingFlags struct {
	flags   *pflag.FlagSet
	policy  client.GroupPolicy
	ordered bool
}

func addGroupSettingFlags(cmd *cobra.Command, showDefaults bool) *groupSettingFlags {
	s, f := &groupSettingFlags{flags: cmd.Flags()}, cmd.Flags()
	usage := func(text, def string) string {
		if showDefaults {
			return text + " (default " + def + ")"
		}
		return text
	}
	f.Uint32Var(&s.policy.MaxAttempts, "max-attempts", 0, usage("failed attempts after which a record becomes a dead letter", "15"))
	f.DurationVar(&s.policy.Backoff, "backoff", 0, usage("delay after a record's first failure, which doubles with each further failure", "1s"))
	f.DurationVar(&s.policy.MaxBackoff, "max-backoff", 0, usage("longest delay between two attempts", "1m"))
	f.DurationVar(&s.policy.Visibility, "visibility", 0, usage("time after which the records of a crashed consumer are redelivered", "30s"))
	f.BoolVar(&s.ordered, "ordered", false, "deliver the records of each key one at a time, in order")
	return s
}

func (s *groupSettingFlags) anySet() bool {
	return slices.ContainsFunc([]string{"max-attempts", "backoff", "max-backoff", "visibility", "ordered"}, s.flags.Changed)
}

// update validates the flags and returns those that were set.
func (s *groupSettingFlags) update() (client.GroupUpdate, error) {
	u := client.GroupUpdate{Policy: s.policy}
	if s.flags.Changed("ordered") {
		u.Ordered = &s.ordered
	}
	for _, d := range []struct {
		flag         string
		value, least time.Duration
	}{
		{"backoff", s.policy.Backoff, time.Millisecond},
		{"max-backoff", s.policy.MaxBackoff, cmp.Or(s.policy.Backoff, time.Millisecond)},
		{"visibility", s.policy.Visibility, 100 * time.Millisecond},
	} {
		if s.flags.Changed(d.flag) && (d.value < d.least || d.value > 12*time.Hour) {
			return u, usagef("--%s %v: expected %v to 12h", d.flag, d.value, d.least)
		}
	}
	switch {
	case s.flags.Changed("max-attempts") && s.policy.MaxAttempts == 0:
		return u, usagef("--max-attempts 0: expected 1 or more")
	case s.flags.Changed("shard"):
		return u, usagef("--shard cannot be used here, because a group's policy and ordering apply to all shards")
	}
	return u, nil
}

// satisfies reports whether a group has every setting that u specifies.
func satisfies(s client.GroupSettings, u client.GroupUpdate) bool {
	same := func(want, have time.Duration) bool { return want == 0 || (want-have).Abs() < time.Millisecond }
	want, have := u.Policy, s.Policy
	return (u.Ordered == nil || *u.Ordered == s.Ordered) && cmp.Or(want.MaxAttempts, have.MaxAttempts) == have.MaxAttempts &&
		same(want.Backoff, have.Backoff) && same(want.MaxBackoff, have.MaxBackoff) && same(want.Visibility, have.Visibility)
}

func formatGroupSettings(s client.GroupSettings) string {
	order, p := "unordered", s.Policy
	if s.Ordered {
		order = "ordered by key"
	}
	return fmt.Sprintf("%s, %s, backoff %v to %v, visibility %v",
		order, term.Plural(uint64(p.MaxAttempts), "attempt"), p.Backoff, p.MaxBackoff, p.Visibility)
}

func (a *app) groupCreate() *cobra.Command {
	cmd := &cobra.Command{
		Use: "create STREAM GROUP", Short: "Create a group with a position, retry policy and ordering",
		Long: `Create a group. A group that exists keeps its position and settings. The command fails if they differ from the
retry or ordering flags that you specify.`,
		Example: "  felix group create orders audit --from latest\n  felix group create orders billing --ordered --max-attempts 20",
		Args:    checkArgs(cobra.ExactArgs(2)),
	}
	from := cmd.Flags().String("from", "earliest", "start position: earliest, latest or an offset")
	flags := addGroupSettingFlags(cmd, true)
	return a.withGroup(cmd, func(ctx context.Context, g selectedGroup) error {
		start, err := g.parsePosition(*from)
		if err == nil {
			err = g.checkNewName(ctx)
		}
		if err != nil {
			return err
		}
		if flags.anySet() {
			return g.createWithSettings(ctx, start, flags)
		}
		return g.forEachShard(func(shard uint32) error {
			offset, created, err := g.Create(ctx, shard, start)
			if err != nil {
				return err
			}
			outcome := "already exists"
			if created {
				outcome = "created"
			}
			_, err = fmt.Fprintf(a.env.Stdout, "shard %d: %s at offset %d\n", shard, outcome, offset)
			return err
		})
	})
}

func (g selectedGroup) createWithSettings(ctx context.Context, start client.Start, flags *groupSettingFlags) error {
	want, err := flags.update()
	if err != nil {
		return err
	}
	settings, created, err := g.CreateWith(ctx, client.GroupConfig{Policy: want.Policy, Ordered: flags.ordered, Start: &start})
	switch {
	case err != nil:
	case created:
		_, err = fmt.Fprintf(g.app.env.Stdout, "created group %q: %s\n", g.name, formatGroupSettings(settings))
	case satisfies(settings, want):
		_, err = fmt.Fprintf(g.app.env.Stdout, "group %q already exists: %s\n", g.name, formatGroupSettings(settings))
	default:
		err = fmt.Errorf("group %q already exists with other settings (%s); change them with 'felix group update'", g.name, formatGroupSettings(settings))
	}
	if err == nil && flags.ordered {
		g.warnOfMixedHashes(ctx)
	}
	return err
}

// warnOfMixedHashes warns if an ordered group cannot order the stream's keys.
func (g selectedGroup) warnOfMixedHashes(ctx context.Context) {
	d, err := g.client.Describe(ctx, g.stream, nil) // the command has succeeded, so an error only omits the warning
	if err == nil && shardplan.Of(d.Count, d.Routing, d.Details).Placement().Mixed() {
		fmt.Fprintf(g.app.env.Stderr, "warning: %s\n", shardplan.MixedWarning)
	}
}

func (a *app) groupUpdate() *cobra.Command {
	cmd := &cobra.Command{
		Use: "update STREAM GROUP", Short: "Change a group's retry policy or ordering",
		Long:    "Change the settings that you specify, on all shards. Running consumers use them from their next poll.",
		Example: "  felix group update orders billing --max-attempts 50 --max-backoff 5m\n  felix group update orders billing --ordered=false",
		Args:    checkArgs(cobra.ExactArgs(2)),
	}
	flags := addGroupSettingFlags(cmd, false)
	a.withGroup(cmd, func(ctx context.Context, g selectedGroup) error {
		update, err := flags.update()
		if err != nil {
			return err
		}
		if !flags.anySet() {
			return usagef("specify --max-attempts, --backoff, --max-backoff, --visibility or --ordered")
		}
		settings, err := g.Update(ctx, update)
		if e, ok := errors.AsType[*client.Error](err); ok && e.Reason == wire.ReasonGroupNotFound {
			return g.notFoundError(ctx)
		}
		if errors.Is(err, client.ErrRetryable) || errors.Is(err, client.ErrOutcomeUnknown) {
			return fmt.Errorf("the update is incomplete; a shard that missed it copies the settings when it is polled, or when you repeat it: %w", err)
		}
		if err == nil {
			_, err = fmt.Fprintf(a.env.Stdout, "updated group %q: %s\n", g.name, formatGroupSettings(settings))
		}
		if err == nil && flags.ordered {
			g.warnOfMixedHashes(ctx)
		}
		return err
	})
	cmd.Flags().Lookup("shard").Hidden = true
	return cmd
}
