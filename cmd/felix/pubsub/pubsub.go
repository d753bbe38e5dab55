package pubsub

import (
	"context"

	"felix.dev/felix/client"
	"felix.dev/felix/internal/cli/felix"
)

// Env contains the command's standard streams and environment. Sources.Getenv is required.
type Env = felix.Env

// Run runs a command line that starts with pub, sub, cache or group, using the client c, which it may close. It returns
// the exit status and the error, which it has already printed.
func Run(ctx context.Context, env Env, c *client.Client, args []string) (int, error) {
	return felix.RunConnected(ctx, env, c, args)
}

// HasConnectionFlag reports whether args has a flag such as --token, which Run would ignore.
func HasConnectionFlag(args []string) bool { return felix.HasConnectionFlag(args) }
