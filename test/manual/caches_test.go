package manual

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit/simcluster"
)

func TestPutAndWatch(t *testing.T) {
	withBroker(t, func(ctx context.Context, t *testing.T, node *simcluster.Node) {
		c, out := node.Client(), new(strings.Builder)
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		err := func() error {
			sessions := c.Cache("default", "sessions")
			if _, err := sessions.Put(ctx, "user/1", []byte("online"), 10*time.Minute); err != nil {
				return err
			}
			return sessions.Watch(ctx, client.WatchConfig{Prefix: "user/", Snapshot: true}, func(e client.CacheEvent) error {
				_, err := fmt.Fprintln(out, e.Kind, e.Key, string(e.Value))
				return err
			})
		}()
		if !errors.Is(err, context.DeadlineExceeded) || !strings.HasPrefix(out.String(), "put user/1 online\nready") {
			t.Errorf("printed %q: %v", out, err)
		}
	})
}
