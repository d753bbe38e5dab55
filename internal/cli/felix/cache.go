package felix

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/cli/clusterops"
	"felix.dev/felix/internal/text/term"
)

func (a *app) cacheCommand() *cobra.Command {
	cmd := newParentCommand("cache", "Use and manage key-value caches",
		"Read, write and watch the keys and counters of a cache, and manage caches. CACHE is NAME or NAMESPACE/NAME.",
		`  felix cache create sessions
  felix cache put sessions user/1 online --ttl 10m
  felix cache get sessions user/1
  felix cache watch sessions --prefix user/`)
	for _, sub := range []*cobra.Command{
		a.cacheCreate(), a.cacheList(), a.cacheGet(), a.cachePut(), a.cacheDelete(), a.cacheWatch(), a.cacheCounter(), a.cacheUpdate(), a.cacheDrop(),
	} {
		a.addConnectionFlags(sub)
		cmd.AddCommand(sub)
	}
	return cmd
}

// withCacheAdmin runs an admin request for the cache that arg names.
func (a *app) withCacheAdmin(cmd *cobra.Command, arg string, f func(context.Context, adminClient, admin.CacheName) error) error {
	name, err := parseName("cache", arg)
	if err != nil {
		return err
	}
	return a.withAdmin(cmd.Context(), func(ctx context.Context, q adminClient) error {
		ctx, cancel := context.WithTimeout(ctx, adminTimeout)
		defer cancel()
		return f(ctx, q, admin.CacheName{Tenant: q.tenant, Namespace: name.Namespace, Cache: name.Name})
	})
}

// explainMissingCache replaces the admin API's error for a missing cache with the one that the client port returns.
func explainMissingCache(name admin.CacheName, err error) error {
	if !isAdminNotFound(err) {
		return err
	}
	message := fmt.Sprintf("cache %s/%s not found", name.Namespace, name.Cache)
	return cacheError{&client.Error{Code: wire.CodeNotFound, Retry: wire.RetryAfter, Message: message}}
}

// cacheLimitFlags adds the size limit flags to cmd and returns a function that applies the ones that were set.
func cacheLimitFlags(cmd *cobra.Command) func(admin.CacheLimits) admin.CacheLimits {
	var maxBytes, history sizeFlag
	f := cmd.Flags()
	f.Var(&maxBytes, "max-bytes", "size limit of keys, values and counters, up to 256MiB per shard; 0 means 64MiB")
	f.Var(&history, "history-bytes", "changes that each shard retains for watches to resume from; 0 means 8MiB")
	return func(limits admin.CacheLimits) admin.CacheLimits {
		if f.Changed("max-bytes") {
			limits.MaxBytes = maxBytes.bytes
		}
		if f.Changed("history-bytes") {
			limits.HistoryBytes = history.bytes
		}
		return limits
	}
}

func (a *app) cacheCreate() *cobra.Command {
	cmd := &cobra.Command{
		Use: "create CACHE", Short: "Create a cache",
		Long: `Create a cache. The command also succeeds if the cache already exists with the same settings. The shard count and
the durability cannot be changed later.`,
		Example: "  felix cache create sessions\n  felix cache create shop/carts --durability Quorum --shards 4 --max-bytes 1GiB",
		Args:    checkArgs(cobra.ExactArgs(1)),
	}
	shards := cmd.Flags().Uint32("shards", 1, "number of shards")
	durability := newEnumFlag(string(catalog.Durable), string(catalog.Quorum))
	durability.register(cmd, "durability", "", "store writes on one broker's disk, or replicate them in a cluster"+durabilityDefaultHelp)
	limits, output := cacheLimitFlags(cmd), outputFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if *shards == 0 {
			return usagef("--shards must be at least 1")
		}
		return a.withCacheAdmin(cmd, args[0], func(ctx context.Context, q adminClient, name admin.CacheName) error {
			spec := admin.CacheSpec{CacheName: name, Shards: *shards, Durability: chosenDurability(cmd.Flags()), Limits: limits(admin.CacheLimits{})}
			cache, created, err := q.CreateCache(ctx, spec, rand.Text())
			if err != nil {
				return explainExisting("cache", err)
			}
			a.printWarnings(cache.Warnings)
			if output.value != "table" {
				return printAs(a.env.Stdout, output.value, cache, nil)
			}
			verb := "created"
			if !created {
				verb = "already exists with these settings:"
			}
			_, err = fmt.Fprintf(a.env.Stdout, "%s %s (%s, %s)\n", verb, args[0], cache.Spec.Durability, term.Plural(len(cache.Shards), "shard"))
			return err
		})
	}
	return cmd
}

func (a *app) cacheUpdate() *cobra.Command {
	cmd := &cobra.Command{
		Use: "update CACHE", Short: "Change a cache's size limits",
		Long:    "Change a cache's size limits. A lower limit removes no keys, but the cache rejects writes that would grow it.",
		Example: "  felix cache update sessions --max-bytes 256MiB",
		Args:    checkArgs(cobra.ExactArgs(1)),
	}
	limits, output := cacheLimitFlags(cmd), outputFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if !cmd.Flags().Changed("max-bytes") && !cmd.Flags().Changed("history-bytes") {
			return usagef("specify --max-bytes or --history-bytes")
		}
		return a.withCacheAdmin(cmd, args[0], func(ctx context.Context, q adminClient, name admin.CacheName) error {
			cache, err := q.Cache(ctx, name)
			if err == nil {
				cache, err = q.UpdateCache(ctx, name, admin.CacheChange{Limits: new(limits(cache.Spec.Limits))})
			}
			if err != nil {
				return explainMissingCache(name, err)
			}
			return printAs(a.env.Stdout, output.value, cache, func() *term.Table { return cacheTable(tenantScope{}, cache) })
		})
	}
	return cmd
}

func (a *app) cacheDrop() *cobra.Command {
	cmd := &cobra.Command{
		Use: "drop CACHE", Short: "Delete a cache with all its keys and counters",
		Example: "  felix cache drop sessions",
		Args:    checkArgs(cobra.ExactArgs(1)),
	}
	ifExists := cmd.Flags().Bool("if-exists", false, "succeed if the cache does not exist")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		return a.withCacheAdmin(cmd, args[0], func(_ context.Context, q adminClient, name admin.CacheName) error {
			if err := a.warnBeforeDeletion(cmd.Context(), q, name.EntryName()); err != nil {
				return err
			}
			ctx, cancel := context.WithTimeout(cmd.Context(), adminTimeout)
			defer cancel()
			err := q.DeleteCache(ctx, name, admin.StreamCondition{})
			if *ifExists && errors.Is(err, &admin.Error{Code: admin.CodeNotFound}) {
				return nil
			}
			if err == nil {
				_, err = fmt.Fprintln(a.env.Stdout, "deleted "+args[0])
			}
			return explainMissingCache(name, err)
		})
	}
	return cmd
}

func (a *app) cacheList() *cobra.Command {
	cmd := &cobra.Command{
		Use: "list [CACHE]", Aliases: []string{"ls"}, Short: "List caches, or the keys or counters of a cache",
		Example: "  felix cache list\n  felix cache list sessions --prefix user/ -o json\n  felix cache list sessions --counters",
		Args:    checkArgs(cobra.MaximumNArgs(1)),
	}
	prefix := cmd.Flags().String("prefix", "", "list only keys or counters with this prefix")
	counters := cmd.Flags().Bool("counters", false, "list the cache's counters instead of its keys")
	scope := tenantScopeFlag(cmd)
	output := outputFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		switch {
		case len(args) == 1 && scope.all:
			return usagef("--all-tenants lists caches, so it cannot be used with a cache")
		case len(args) == 1 && *counters:
			return a.listCounters(cmd, args[0], *prefix, output.value)
		case len(args) == 1:
			return a.listKeys(cmd, args[0], *prefix, output.value)
		case *counters:
			return usagef("--counters requires a cache")
		case *prefix != "":
			return usagef("--prefix requires a cache")
		}
		return a.withAdmin(cmd.Context(), func(ctx context.Context, q adminClient) error {
			ctx, cancel := context.WithTimeout(ctx, adminTimeout)
			defer cancel()
			caches, err := q.Caches(ctx, scope.filter(q), "")
			if err != nil {
				return fmt.Errorf("list caches: %w", err)
			}
			if len(caches) == 0 && output.value == "table" {
				fmt.Fprintln(a.env.Stderr, "no caches are visible to this token; create one with 'felix cache create NAME'")
				return nil
			}
			return printAs(a.env.Stdout, output.value, caches, func() *term.Table { return cacheTable(*scope, caches...) })
		})
	}
	return cmd
}

func cacheTable(scope tenantScope, caches ...admin.Cache) *term.Table {
	t := term.NewTable("?TENANT", "CACHE", "DURABILITY", ">SHARDS", ">KEYS", ">SIZE", ">LIMIT", ">WATCHES", "AGE", "?PROBLEM")
	for _, c := range caches {
		var sum admin.Shard
		for _, s := range c.Shards {
			sum.Keys, sum.CacheBytes, sum.Subscriptions = sum.Keys+s.Keys, sum.CacheBytes+s.CacheBytes, sum.Subscriptions+s.Subscriptions
			if sum.Error == "" && s.Error != "" {
				sum.Error = fmt.Sprintf("shard %d: %s", s.Shard, s.Error)
			}
		}
		partial := clusterops.Partial(c.Shards)
		t.Row(scope.cell(c.Spec.Tenant), formatStream(c.Spec.Namespace, c.Spec.Cache), c.Spec.Durability, len(c.Shards),
			clusterops.Total(uint64(sum.Keys), partial, formatCount), clusterops.Total(uint64(sum.CacheBytes), partial, term.Bytes),
			term.Bytes(uint64(c.Spec.Limits.MaxBytes)), sum.Subscriptions, formatAge(c.CreatedAt), sum.Error)
	}
	return t
}
