package cli

import (
	"context"
	"encoding/base64"
	"errors"
	"slices"

	"github.com/spf13/pflag"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
)

// addKeyFilterFlags defines the flags of a key filter, and returns the function that parses their values.
func addKeyFilterFlags(f *pflag.FlagSet) func() (client.KeyFilter, error) {
	names := [2]string{"key", "key-prefix"}
	var texts, encoded [2][]string
	f.StringArrayVar(&texts[0], "key", nil, "print only the records with this key; can be repeated")
	f.StringArrayVar(&texts[1], "key-prefix", nil, "print only the records whose key starts with this prefix; can be repeated")
	for i, name := range names {
		f.StringArrayVar(&encoded[i], name+"-base64", nil, "like --"+name+", for a binary value in base64")
	}
	return func() (client.KeyFilter, error) {
		for i, name := range names {
			for _, text := range encoded[i] {
				b, err := base64.StdEncoding.DecodeString(text)
				if err != nil {
					return client.KeyFilter{}, usagef("--%s-base64 %q: expected base64", name, text)
				}
				texts[i] = append(texts[i], string(b))
			}
		}
		keys, err := wire.NewKeyFilter(texts[0], texts[1])
		if err != nil {
			return keys, usagef("--key and --key-prefix: %v", err)
		}
		return keys, nil
	}
}

// readHistory prints the records of a filtered subscription up to its live offset. The last of them may be far below that
// offset, so a position notice can also end the read.
func (r *subRun) readHistory(ctx context.Context, s *client.Subscription) error {
	historyCtx, stop := context.WithCancel(ctx)
	defer stop()
	r.mu.Lock()
	r.onPosition = func(shard uint32, position uint64) {
		if shard == s.Shard() && position >= s.LiveOffset() {
			stop()
		}
	}
	r.mu.Unlock()
	err := r.readRecords(historyCtx, s, s.Shard(), true)
	if ctx.Err() == nil && errors.Is(err, context.Canceled) {
		return nil
	}
	return err
}

func (r *subRun) notePosition(shard uint32, position uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.onPosition != nil {
		r.onPosition(shard, position)
	}
}

// readOrder returns the order in which to read the stored records of the subscriptions, as indexes.
func (r *subRun) readOrder(ctx context.Context, c *client.Client, subscriptions int) (order []uint32, err error) {
	if subscriptions > 1 && !r.opts.keys.IsZero() {
		order, err = c.ReadOrder(ctx, r.stream, r.opts.keys)
	}
	// The response can have more or fewer shards than the command subscribed to.
	order = slices.DeleteFunc(order, func(shard uint32) bool { return int(shard) >= subscriptions })
	for len(order) < subscriptions {
		order = append(order, uint32(len(order)))
	}
	return order, err
}
