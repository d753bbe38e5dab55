package felix

import (
	"context"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"felix.dev/felix/client"
	"felix.dev/felix/internal/cli/settings"
	"felix.dev/felix/internal/text/flagparse"
)

// RunConnected runs pub, sub, or a cache or group command with an existing client. It returns the exit status and the
// error, which it has already printed. It does not use newRoot, so that the linker can drop the other commands.
func RunConnected(ctx context.Context, env Env, c *client.Client, args []string) (int, error) {
	a := &app{env: env, existingClient: c}
	root := &cobra.Command{Use: "felix", SilenceErrors: true, SilenceUsage: true}
	root.SetOut(env.Stdout)
	root.SetErr(env.Stderr)
	root.SetFlagErrorFunc(func(_ *cobra.Command, err error) error { return &usageError{flagError(err)} })
	root.AddCommand(a.pubCommand(), a.subCommand(), a.cacheCommand(), a.consumerGroupCommand())
	flagparse.Apply(root)
	root.SetArgs(args)
	cmd, err := root.ExecuteContextC(ctx)
	return reportError(env.Stderr, cmd, wrapInterrupted(ctx, err)), err
}

// HasConnectionFlag reports whether args has a flag such as --token, which RunConnected would ignore.
func HasConnectionFlag(args []string) bool {
	if at := slices.Index(args, "--"); at >= 0 {
		args = args[:at]
	}
	var connection pflag.FlagSet
	new(settings.Flags).Register(&connection)
	return slices.ContainsFunc(args, func(arg string) bool {
		arg, long := strings.CutPrefix(arg, "--")
		name, _, _ := strings.Cut(arg, "=")
		return long && connection.Lookup(name) != nil
	})
}
