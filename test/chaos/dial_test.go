//go:build chaos

package chaos

import (
	"context"

	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

// dialClient connects over the transport that the suite runs on.
func dialClient(ctx context.Context, cfg client.Config) (*client.Client, error) {
	cfg.Transport = client.Transport(testkit.Transport())
	return client.Dial(ctx, cfg)
}
