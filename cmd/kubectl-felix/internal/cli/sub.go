package cli

import "github.com/spf13/cobra"

func (a *app) subCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "sub STREAM [-- FLAGS...]", Short: "Subscribe to a stream",
		Long: `Subscribe to a FelixStream and print its records. Flags after -- are passed to 'felix sub'.` + connectionHelp,
		Example: `  kubectl felix sub orders
  kubectl felix sub orders --from earliest --to-end --account shop
  kubectl felix sub orders --group billing
  kubectl felix sub orders -o json -- --shard 2 --skip-lost`,
	}
	f := &clientFlags{}
	f.register(a, cmd)
	from := cmd.Flags().String("from", "latest", "start position: latest, earliest or an offset")
	group := cmd.Flags().String("group", "", "share the records with this consumer group, and acknowledge each after printing it")
	count := cmd.Flags().String("count", "", "exit after this many records")
	end := cmd.Flags().Bool("to-end", false, "exit after the last record that existed when the subscription started")
	output := outputFlag(cmd, "text", "json", "raw")
	a.registerStreamCompletion(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		positional, passthrough := splitAtDash(cmd, args)
		if len(positional) > 1 {
			return usagef("wrong number of arguments (%d): expected one stream", len(positional))
		}
		pass := []string{"--quiet"}
		if cmd.Flags().Changed("from") { // felix sub rejects --from together with --group or --since
			pass = append(pass, "--from", *from)
		}
		if cmd.Flags().Changed("group") {
			pass = append(pass, "--group", *group)
		}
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
		b, client, err := f.resolveClient(ctx, api, a.account, "sub", a.env.Suffix(), positional)
		if err != nil {
			return err
		}
		client.Args = append(pass, passthrough...)
		if done, err := a.runForwarded(ctx, api, f, b, client, a.env.Stdin); done {
			return err
		}
		p, err := a.startClient(ctx, api, b, client)
		if err != nil {
			return err
		}
		defer p.cleanup()
		if err := p.printOutput(ctx, "subscribe again with --from set to the next offset"); ctx.Err() == nil {
			return err
		}
		return nil // Ctrl-C is the usual way to end a subscription
	}
	return cmd
}

func splitAtDash(cmd *cobra.Command, args []string) (positional, passthrough []string) {
	if at := cmd.ArgsLenAtDash(); at >= 0 {
		return args[:at], args[at:]
	}
	return args, nil
}
