package kubectl

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/cli/kubectl/show"
)

// clientSubcommand describes a subcommand of felix cache or felix group that the plugin runs.
type clientSubcommand struct {
	name, args, short string
	// minArgs and maxArgs limit the number of arguments after the cache or stream name. A negative maxArgs is
	// unlimited.
	minArgs, maxArgs int
}

func (a *app) cacheCommand() *cobra.Command {
	cmd := parentCommand("cache", "Read and write the keys of a cache", `  kubectl felix cache put sessions user/1 online -- --ttl 10m
  kubectl felix cache get sessions user/1
  kubectl felix cache watch sessions -- --prefix user/`)
	for _, s := range []clientSubcommand{
		{"get", "CACHE KEY", "Print a key's value", 1, 1},
		{"put", "CACHE KEY [VALUE]", "Set a key to VALUE or to standard input", 1, 2},
		{"delete", "CACHE KEY", "Delete a key", 1, 1},
		{"list", "CACHE", "List the keys of a cache", 0, 0},
		{"watch", "CACHE [KEY]", "Print a cache's changes", 0, 1},
		{"counter", "CACHE NAME", "Print a counter, or add to it", 1, 1},
	} {
		cmd.AddCommand(a.clientCommand("cache", s, a.cacheNames))
	}
	return cmd
}

func (a *app) groupCommand() *cobra.Command {
	cmd := parentCommand("group", "Manage consumer groups", `  kubectl felix group list
  kubectl felix group describe orders billing
  kubectl felix group redrive orders billing -- --all`)
	cmd.AddCommand(a.groupListCommand())
	for _, s := range []clientSubcommand{
		{"describe", "STREAM GROUP", "Show a group's progress on each shard", 1, 1},
		{"create", "STREAM GROUP", "Create a group at a position", 1, 1},
		{"update", "STREAM GROUP", "Change a group's retry policy or ordering", 1, 1},
		{"seek", "STREAM GROUP POSITION", "Replay or skip records", 2, 2},
		{"delete", "STREAM GROUP", "Delete a group and its dead letters", 1, 1},
		{"retries", "STREAM GROUP", "List the failing records and the keys that they block", 1, 1},
		{"dead-letters", "STREAM GROUP", "List the records that a group failed to process", 1, 1},
		{"redrive", "STREAM GROUP [OFFSET...]", "Deliver dead letters again", 1, -1},
		{"discard", "STREAM GROUP [OFFSET...]", "Remove dead letters without delivering them", 1, -1},
	} {
		cmd.AddCommand(a.clientCommand("group", s, a.streamNames))
	}
	return cmd
}

func parentCommand(name, short, example string) *cobra.Command {
	return &cobra.Command{
		Use: name, Short: short, Example: example, Args: cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) > 0 {
				return usagef("unknown command %q", name+" "+args[0])
			}
			return cmd.Help()
		},
	}
}

func (a *app) clientCommand(verb string, s clientSubcommand, names nameLister) *cobra.Command {
	cmd := &cobra.Command{
		Use: s.name + " " + s.args + " [-- FLAGS...]", Short: s.short, ValidArgsFunction: a.nameCompleter(names, true),
		Long: s.short + ". Flags after -- are passed to 'felix " + verb + " " + s.name + "'." + connectionHelp,
	}
	f := &clientFlags{}
	f.register(a, cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		positional, passthrough := splitAtDash(cmd, args)
		var object []string
		if f.wireName == "" && len(positional) > 0 {
			object, positional = positional[:1], positional[1:]
		}
		if len(positional) < s.minArgs || s.maxArgs >= 0 && len(positional) > s.maxArgs {
			return usagef("wrong number of arguments (%d): expected %s", len(object)+len(positional), s.args)
		}
		ctx := cmd.Context()
		api, err := a.connect()
		if err != nil {
			return err
		}
		b, client, err := f.resolveClient(ctx, api, a.account, verb, a.env.Suffix(), object)
		if err != nil {
			return err
		}
		in := a.env.Stdin
		client.Subcommand, client.Stdin = s.name, s.name == "put"
		if client.Stdin && len(positional) > 1 { // Send the value on stdin to keep it out of the pod's spec.
			in, positional = strings.NewReader(positional[1]), positional[:1]
		}
		client.Args = slices.Concat(positional, passthrough)
		if done, err := a.runForwarded(ctx, api, f, b, client, in); done {
			return err
		}
		p, err := a.startClient(ctx, api, b, client)
		if err != nil {
			return err
		}
		defer p.cleanup()
		if client.Stdin {
			if err := p.sendStdin(ctx, in); err != nil {
				return err
			}
		}
		if err := p.printOutput(ctx, "the command may have taken effect"); s.name != "watch" || ctx.Err() == nil {
			return err
		}
		return nil // Ctrl-C is the usual way to end a watch
	}
	return cmd
}

func (a *app) groupListCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "list [NAME]", Short: "List consumer groups and their lag",
		Long: "List the consumer groups of all streams of a FelixBroker. LAG counts unfinished records.",
		Args: argCount(0, 1),
	}
	output := outputFlag(cmd, "json", "yaml")
	a.registerBrokerCompletion(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		ctx := cmd.Context()
		api, b, err := a.connectTo(ctx, args)
		if err != nil {
			return err
		}
		if b.IsRelay() {
			return fmt.Errorf("%s/%s is a relay pool; list the groups of its upstream", b.Namespace, b.Name)
		}
		q, err := a.connectAdmin(ctx, api, b, nil)
		if err != nil {
			return err
		}
		defer q.close()
		var list admin.ConsumerGroupList
		err = q.tryEach(ctx, func(ctx context.Context, c *admin.Client) (err error) {
			list, err = c.ConsumerGroups(ctx, admin.ConsumerGroupQuery{})
			return err
		})
		if err != nil {
			return fmt.Errorf("list consumer groups: %w", err)
		}
		if list.MissingShards > 0 {
			fmt.Fprintf(a.env.Stderr, "warning: the list omits %d unavailable shards\n", list.MissingShards)
		}
		if *output != "" {
			return a.printEncoded(*output, list)
		}
		show.ConsumerGroups(a.env.Stdout, list.Groups)
		return nil
	}
	return cmd
}
