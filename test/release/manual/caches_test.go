package manual

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

func TestPutAndWatch(t *testing.T) {
	testkit.Raced(t)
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

func TestRateLimit(t *testing.T) {
	withBroker(t, func(ctx context.Context, t *testing.T, node *simcluster.Node) {
		sessions := node.Client().Cache("default", "sessions")
		admit := func(user string) error {
			requests, err := sessions.AddWithTTL(ctx, "requests/"+user, 1, time.Minute)
			if err == nil && requests.Value > 100 {
				return fmt.Errorf("too many requests; retry at %s", requests.ExpiresAt)
			}
			return err
		}
		for range 100 {
			testkit.Must(t, admit("a"))
		}
		time.Sleep(40 * time.Second)
		if admit("a") == nil {
			t.Error("request 101 was admitted")
		}
		time.Sleep(20 * time.Second)
		testkit.Must(t, admit("a"))
	})
}
