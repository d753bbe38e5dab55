package cli

import (
	"errors"

	"github.com/spf13/cobra"
)

func (a *app) subCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "sub STREAM [-- FLAGS...]", Short: "Subscribe to a stream",
		Long: `Subscribe to a FelixStream and print its records. Flags after -- are passed to 'felix sub'.` + aboutConnection,
		Example: `  kubectl felix sub orders
  kubectl felix sub orders --from earliest --to-end --account shop
  kubectl felix sub orders -o json -- --shard 2 --skip-lost`,
	}
	f := &clientFlags{}
	f.register(a, cmd)
	from := cmd.Flags().String("from", "latest", "start position: latest, earliest or an offset")
	count := cmd.Flags().String("count", "", "exit after this many records")
	end := cmd.Flags().Bool("to-end", false, "exit after the last record that existed when the subscription started")
	output := outputFlag(cmd, "text", "json", "raw")
	a.completesStreams(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		own, more := split(cmd, args)
		if len(own) > 1 {
			return usagef("wrong number of arguments (%d): expected one stream", len(own))
		}
		pass := []string{"--quiet", "--from", *from}
		if *count != "" {
			pass = append(pass, "--count", *count)
		}
		if *end {
			pass = append(pass, "--to-end")
		}
		if *output != "" {
			pass = append(pass, "--output", *output)
		}
		ctx := cmd.Context()
		api, err := a.connect()
		if err != nil {
			return err
		}
		b, client, err := f.clientOf(ctx, api, a.account, "sub", a.env.Suffix(), own)
		if err != nil {
			return err
		}
		client.Args = append(pass, more...)
		if done, err := a.runForwarded(ctx, api, f, b, client, a.env.Stdin); done {
			return err
		}
		p, err := a.startClient(ctx, api, b, client)
		if err != nil {
			return err
		}
		defer p.end()
		words := &lastWords{w: a.env.Stdout}
		err = p.follow(ctx, words)
		if err == nil {
			err = p.status(ctx, endWithin, "pod "+p.pod.Name+" is still running but its output was disconnected; subscribe again with --from set to the next offset")
		}
		to := a.env.Stdout
		if _, failed := errors.AsType[*statusError](err); failed {
			to = a.env.Stderr
		}
		if said := words.say(to); ctx.Err() != nil {
			return nil // Ctrl-C is how one ends it
		} else if err == nil {
			err = said
		}
		return err
	}
	return cmd
}

// split parts the arguments before -- from those after it.
func split(cmd *cobra.Command, args []string) (own, more []string) {
	if at := cmd.ArgsLenAtDash(); at >= 0 {
		return args[:at], args[at:]
	}
	return args, nil
}
