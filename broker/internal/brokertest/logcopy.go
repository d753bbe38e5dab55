package brokertest

import (
	"testing"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit/keytable"
)

// LogCopy copies a stream to a standby in the same cluster.
type LogCopy struct {
	*keytable.Table

	T        *testing.T
	API      *admin.Client
	Client   *client.Client
	Src, Dst admin.ShardRef
}

// CopyAll copies the records in the smallest pages, and then the bounds.
func (c *LogCopy) CopyAll() error {
	ctx, dst := c.T.Context(), c.Dst
	var page admin.LogPage
	for {
		end, err := c.API.ImportLog(ctx, dst, page.Records)
		if err != nil {
			return err
		}
		if page, err = c.API.ReadLog(ctx, c.Src, max(end.NextOffset, 1)-1); err != nil {
			return err
		}
		if dst.Source = page.Compaction; page.NextOffset == end.NextOffset || page.OldestOffset > end.NextOffset {
			if err := c.API.FollowLog(ctx, dst, c.Bounds(c.Src)); err != nil || page.NextOffset == end.NextOffset {
				return err
			}
		}
	}
}

// Bounds returns the bounds of a shard's log.
func (c *LogCopy) Bounds(shard admin.ShardRef) admin.LogBounds {
	b, err := c.API.ReadBounds(c.T.Context(), shard)
	if err != nil {
		c.T.Errorf("read the bounds of %s: %v", shard.Name, err)
	}
	return b
}
