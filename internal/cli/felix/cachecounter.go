package felix

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"felix.dev/felix/client"
	"felix.dev/felix/internal/text/term"
	"felix.dev/felix/internal/text/usertext"
)

func (a *app) cacheCounter() *cobra.Command {
	cmd := &cobra.Command{
		Use: "counter CACHE NAME", Short: "Print, add to, expire or delete a counter",
		Long: `Print a counter, after adding --add if it is set. Counters start at 0 and are separate from the cache's keys.
With --add, --ttl applies only if the counter has no TTL yet. Without --add, it replaces the TTL, and the exit status
is 1 if the counter does not exist. 'felix cache list CACHE --counters' lists counters.`,
		Example: `  felix cache counter sessions logins --add 1
  felix cache counter sessions requests/user-1 --add 1 --ttl 1m
  felix cache counter sessions logins --delete`,
		Args: checkArgs(cobra.ExactArgs(2)),
	}
	f := cmd.Flags()
	delta := f.Int64("add", 0, "amount to add, which may be negative")
	ttl := f.Duration("ttl", 0, "time after which the counter expires; 0 means never")
	remove := f.Bool("delete", false, "delete the counter and print the value that it had")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if *ttl < 0 {
			return usagef("--ttl %s: must not be negative", *ttl)
		}
		if *remove && (f.Changed("add") || f.Changed("ttl")) {
			return usagef("--delete cannot be combined with --add or --ttl")
		}
		return a.withCache(cmd, args[0], func(ctx context.Context, c *client.Cache) (err error) {
			var counter client.CounterEntry
			var found bool
			switch name := args[1]; {
			case *remove:
				if counter.Value, found, err = c.DeleteCounter(ctx, name); err == nil && !found {
					fmt.Fprintf(a.env.Stderr, "counter %q not found\n", name)
				}
			case f.Changed("add"):
				counter, err = c.AddWithTTL(ctx, name, *delta, *ttl)
			case f.Changed("ttl"):
				if counter, found, err = c.ExpireCounter(ctx, name, *ttl); err == nil && !found {
					err = fmt.Errorf("counter %q not found", name)
				}
			default:
				counter.Value, _, err = c.Counter(ctx, name)
			}
			if err == nil {
				_, err = fmt.Fprintln(a.env.Stdout, counter.Value)
			}
			return err
		})
	}
	return cmd
}

func (a *app) listCounters(cmd *cobra.Command, cache, prefix, format string) error {
	type listedCounter struct {
		Name            string `json:"name"`
		Value           int64  `json:"value"`
		ExpiresAtMillis int64  `json:"expires_at_millis,omitempty"`
	}
	counters := []listedCounter{}
	err := a.withCache(cmd, cache, func(ctx context.Context, c *client.Cache) error {
		return c.ScanCounters(ctx, prefix, func(e client.CounterEntry) error {
			counters = append(counters, listedCounter{e.Name, e.Value, max(e.ExpiresAt.UnixMilli(), 0)})
			return nil
		})
	})
	if err != nil {
		return err
	}
	slices.SortFunc(counters, func(x, y listedCounter) int { return cmp.Compare(x.Name, y.Name) })
	return printAs(a.env.Stdout, format, counters, func() *term.Table {
		t := term.NewTable("COUNTER", ">VALUE", "?EXPIRES")
		for _, c := range counters {
			t.Row(usertext.Escape(c.Name), c.Value, formatExpiry(c.ExpiresAtMillis))
		}
		return t
	})
}
