package manual

import (
	"context"
	"io"
	"slices"
	"testing"

	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

func followInbox(ctx context.Context, c *client.Client, inbox client.Stream, show func([]byte) error) error {
	sub, err := c.SubscribeAll(ctx, inbox, client.StreamConfig{
		SubscribeConfig: client.SubscribeConfig{Keys: client.Keys("ann", "everyone"), Start: client.Last(20)},
	})
	if err != nil {
		return err
	}
	defer func() { _ = sub.Close() }()
	for {
		e, err := sub.Next(ctx)
		if err != nil {
			return err
		}
		if err := show(e.Payload); err != nil {
			return err
		}
	}
}

func TestFollowInbox(t *testing.T) {
	withBroker(t, func(ctx context.Context, t *testing.T, node *simcluster.Node) {
		c := node.Client()
		for _, key := range []string{"ann", "bob", "everyone"} {
			_, err := c.Publish(ctx, orders, client.Message{Key: []byte(key), Payload: []byte("for " + key)})
			testkit.Must(t, err)
		}
		var shown []string
		err := followInbox(ctx, c, orders, func(payload []byte) error {
			if shown = append(shown, string(payload)); len(shown) == 2 {
				return io.EOF
			}
			return nil
		})
		if !slices.Equal(shown, []string{"for ann", "for everyone"}) {
			t.Errorf("got %q, %v", shown, err)
		}
	})
}
