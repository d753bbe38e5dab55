package felix

import (
	"context"
	"fmt"
	"time"

	"felix.dev/felix/client"
	"felix.dev/felix/internal/text/term"
)

// warnOfKeylessRecords prints a warning if records without a key can use only part of the stream's size limit.
func (a *app) warnOfKeylessRecords(ctx context.Context, c *client.Client, stream client.Stream) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	d, err := c.Describe(ctx, stream, nil) // the publish reports any error
	if err != nil || d.Details == nil || d.Details.ShardMaxBytes == 0 {
		return
	}
	fmt.Fprintf(a.env.Stderr, "warning: records without a key all go to shard 0, which retains at most %s; use --key-separator to fill all %d shards\n",
		term.Bytes(uint64(d.Details.ShardMaxBytes)), d.Count)
}
