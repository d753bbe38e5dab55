package sim

import (
	"context"
	"errors"
	"net"

	"github.com/twmb/franz-go/pkg/kerr"

	"felix.dev/felix/broker/admin"
	brokerstream "felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/kafkatest"
	"felix.dev/felix/internal/testkit/simcluster"
)

// register is a number that writes only raise, with the kinds of read that promise its current value.
type register struct {
	name    string
	write   func(context.Context, *contact) (uint64, error)
	reads   map[string]readKind
	written uint64 // by the newest acknowledged write
}

// readKind returns the value that a response implies, or 0 if the response denies that the written value exists.
type readKind func(ctx context.Context, c *contact, written uint64) (uint64, error)

var readPartition = kafkatest.Partition{Topic: "s"}

func (f *freshness) createRegisters() {
	f.registers = []*register{f.logEnd(), f.trimLimit(), f.commitVersion(), f.shardCount(), f.kafkaPosition()}
	f.registers = append(f.registers, f.cacheRegisters()...)
}

// unlessDenied is the result of a request that presupposes the written value.
func unlessDenied(written uint64, err error, denied bool) (uint64, error) {
	if denied {
		return 0, nil
	}
	return written, err
}

func hasReason(err error, reason string) bool {
	e, ok := errors.AsType[*client.Error](err)
	return ok && e.Reason == reason
}

// overKafka gives each read a connection of its own.
func (f *freshness) overKafka(request func(ctx context.Context, m *kafkatest.Member, written int64) (int64, error)) readKind {
	return func(ctx context.Context, c *contact, written uint64) (uint64, error) {
		k := &kafkatest.Client{User: simcluster.Tenant, Token: f.c.Token, Rack: f.stale.Config.Cluster.Zone, Dial: func(ctx context.Context) (net.Conn, error) {
			return f.c.Net.Host(simcluster.ClientHost).DialContext(ctx, "tcp", c.node.Config.Kafka.Listen)
		}}
		defer k.Close()
		got, err := request(ctx, &kafkatest.Member{Client: k, Group: kafkaGroup + c.key}, int64(written))
		return unlessDenied(uint64(max(got, 0)), err, errors.Is(err, kerr.OffsetOutOfRange))
	}
}

func (c *contact) append(ctx context.Context, stream string) (end uint64, _ error) {
	receipt, err := c.Publish(ctx, clientName(stream), client.Message{ID: c.key, Payload: []byte(c.key)})
	return receipt.Offset + 1, err
}

func (c *contact) startOffset(ctx context.Context, start client.Start) (uint64, error) {
	sub, err := c.Subscribe(ctx, clientName("s"), client.SubscribeConfig{Start: start})
	if err != nil {
		return unlessDenied(0, err, errors.Is(err, client.ErrInFuture))
	}
	defer sub.Close()
	return sub.StartOffset(), nil
}

func (f *freshness) logEnd() *register {
	st, _, err := f.brokers[0].Admin().CreateStream(f.t.Context(), admin.StreamSpec{Name: adminName("s"), Durability: "Quorum"}, "")
	testkit.Must(f.t, err)
	s, forMirror := clientName("s"), admin.ShardRef{Name: st.Spec.Name, Incarnation: st.Incarnation, PageVersion: admin.StoredPages, MaxBytes: 1 << 20}
	return &register{
		name:  "the log's end",
		write: func(ctx context.Context, c *contact) (uint64, error) { return c.append(ctx, "s") },
		reads: map[string]readKind{
			"page read": func(ctx context.Context, c *contact, end uint64) (uint64, error) {
				_, next, err := c.Read(ctx, s, client.ReadConfig{From: end})
				return unlessDenied(next, err, errors.Is(err, client.ErrInFuture))
			},
			"subscription at the offset": func(ctx context.Context, c *contact, end uint64) (uint64, error) {
				return c.startOffset(ctx, client.At(end))
			},
			"subscription at latest": func(ctx context.Context, c *contact, end uint64) (uint64, error) {
				start, err := c.startOffset(ctx, client.Latest())
				if len(f.roundLeaders()) > 1 || c.node.Config.Relay != nil { // a leader does not confirm this position
					start = end
				}
				return start, err
			},
			"search by time": func(ctx context.Context, c *contact, _ uint64) (uint64, error) {
				offset, found, err := c.OffsetForTime(ctx, s, 0, f.began)
				return unlessDenied(offset+1, err, err == nil && !found)
			},
			"group's description": func(ctx context.Context, c *contact, _ uint64) (uint64, error) {
				info, err := c.Group(s, "workers").Describe(ctx, 0)
				return info.Tail, err
			},
			"mirror's read": func(ctx context.Context, c *contact, end uint64) (uint64, error) {
				page, err := c.node.Admin().ReadLog(ctx, forMirror, end)
				return page.NextOffset, err
			},
			"Kafka fetch": f.overKafka(func(ctx context.Context, m *kafkatest.Member, end int64) (int64, error) {
				_, _, err := m.Fetch(ctx, readPartition, end, 0)
				return end, err
			}),
			"Kafka ListOffsets": f.overKafka(func(ctx context.Context, m *kafkatest.Member, _ int64) (int64, error) {
				return m.ListOffset(ctx, readPartition, kafkatest.Latest)
			}),
			"Kafka search by time": f.overKafka(func(ctx context.Context, m *kafkatest.Member, _ int64) (int64, error) {
				offset, err := m.ListOffset(ctx, readPartition, f.began.UnixMilli())
				return offset + 1, err
			}),
		},
	}
}

func (f *freshness) trimLimit() *register {
	const stream = "trimmed"
	f.load.create(stream, "Quorum")
	return &register{
		name:  "the records up to the end",
		write: func(ctx context.Context, c *contact) (uint64, error) { return c.append(ctx, stream) },
		reads: map[string]readKind{"trim": func(ctx context.Context, c *contact, end uint64) (uint64, error) {
			_, err := c.Trim(ctx, clientName(stream), client.Trim{Before: end})
			return unlessDenied(end, err, hasReason(err, brokerstream.ReasonTrimPastTail))
		}},
	}
}

func (f *freshness) commitVersion() *register {
	s, entity := clientName("orders"), []byte("order")
	f.load.create(s.Name, "Quorum")
	return &register{
		name: "a commit's version",
		write: func(ctx context.Context, c *contact) (uint64, error) {
			return c.Commit(ctx, s, client.Commit{EntityKey: entity, Event: entity, Changes: []client.StateChange{{Key: c.key, Value: entity}}})
		},
		reads: map[string]readKind{"state read": func(ctx context.Context, c *contact, _ uint64) (uint64, error) {
			v, err := c.State(ctx, s, entity, c.key)
			return v.Version, err
		}},
	}
}

// shardCount is stored in the catalog.
func (f *freshness) shardCount() *register {
	f.load.create(growingStream, "Quorum")
	return &register{
		name: "an added shard",
		write: func(ctx context.Context, c *contact) (uint64, error) {
			count := uint32(f.published)
			_, err := c.node.Admin().UpdateStream(ctx, adminName(growingStream), admin.StreamChange{Shards: &count})
			return uint64(count), err
		},
		reads: map[string]readKind{"page read": func(ctx context.Context, c *contact, count uint64) (uint64, error) {
			_, _, err := c.Read(ctx, clientName(growingStream), client.ReadConfig{Shard: uint32(count - 1)})
			return unlessDenied(count, err, hasReason(err, wire.ReasonUnknownShard))
		}},
	}
}

func (f *freshness) kafkaPosition() *register {
	commit := f.overKafka(func(ctx context.Context, m *kafkatest.Member, offset int64) (int64, error) {
		return offset, m.Commit(ctx, readPartition, offset)
	})
	return &register{
		name:  "a Kafka group's position",
		write: func(ctx context.Context, c *contact) (uint64, error) { return commit(ctx, c, 1) },
		reads: map[string]readKind{"OffsetFetch": f.overKafka(func(ctx context.Context, m *kafkatest.Member, _ int64) (int64, error) {
			return m.Committed(ctx, readPartition)
		})},
	}
}

func (f *freshness) cacheRegisters() []*register {
	name := adminName("cache").CacheName()
	_, _, err := f.brokers[0].Admin().CreateCache(f.t.Context(), admin.CacheSpec{CacheName: name, Durability: "Quorum"}, "")
	testkit.Must(f.t, err)
	cache := func(c *contact) *client.Cache { return c.Cache(namespace, name.Cache) }
	key := &register{
		name:  "a cache key's version",
		write: func(ctx context.Context, c *contact) (uint64, error) { return cache(c).Put(ctx, c.key, []byte("v"), 0) },
		reads: map[string]readKind{"get": func(ctx context.Context, c *contact, _ uint64) (uint64, error) {
			entry, _, err := cache(c).Get(ctx, c.key)
			return entry.Version, err
		}, "scan": func(ctx context.Context, c *contact, _ uint64) (version uint64, err error) {
			err = cache(c).Scan(ctx, c.key, func(e client.CacheEntry) error {
				version = e.Version
				return nil
			})
			return version, err
		}},
	}
	counter := &register{
		name: "a counter",
		write: func(ctx context.Context, c *contact) (uint64, error) {
			value, err := cache(c).Add(ctx, "counter", 1)
			return uint64(value), err
		},
		reads: map[string]readKind{"get": func(ctx context.Context, c *contact, _ uint64) (uint64, error) {
			value, _, err := cache(c).Counter(ctx, "counter")
			return uint64(value), err
		}, "scan": func(ctx context.Context, c *contact, _ uint64) (value uint64, err error) {
			err = cache(c).ScanCounters(ctx, "", func(e client.CounterEntry) error {
				value = uint64(e.Value)
				return nil
			})
			return value, err
		}},
	}
	return []*register{key, counter}
}
