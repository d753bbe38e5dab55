package pubsub

import (
	"context"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"felix.dev/felix/client"
	"felix.dev/felix/internal/cli/felix"
	"felix.dev/felix/internal/cli/settings"
)

// Env contains the command's standard streams and environment. Sources.Getenv is required.
type Env = felix.Env

// Run runs a command line that starts with pub, sub, cache or group, using the client c, which it may close. It returns
// the exit status and the error, which it has already printed.
func Run(ctx context.Context, env Env, c *client.Client, args []string) (int, error) {
	return felix.RunConnected(ctx, env, c, args)
}

// HasConnectionFlag reports whether args has a flag such as --token, which Run would ignore.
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
