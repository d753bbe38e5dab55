package sim

import (
	"context"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"hash/fnv"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/kafkatest"
	"felix.dev/felix/internal/testkit/keymodel"
	"felix.dev/felix/internal/testkit/simcluster"
	"felix.dev/felix/internal/testkit/wstest"
)

// writerKind is a native protocol, or the partitioner of a Kafka producer.
type writerKind string

const (
	goWriter      writerKind = "Go"
	httpWriter    writerKind = "HTTP"
	murmur2Writer writerKind = "murmur2"
	crc32Writer   writerKind = "crc32"
	fnv1aWriter   writerKind = "fnv1a"
	customWriter  writerKind = "custom"
)

func (w writerKind) isNative() bool { return w == goWriter || w == httpWriter }

// hashShard applies a routing or a partitioner. It does not use the product's code for Kafka's hashes.
func hashShard(hash, key string, count uint32) uint32 {
	switch hash {
	case string(murmur2Writer):
		return uint32(kgo.StickyKeyPartitioner(nil).ForTopic("").Partition(&kgo.Record{Key: []byte(key)}, int(count)))
	case string(crc32Writer):
		return crc32.ChecksumIEEE([]byte(key)) % count
	case string(fnv1aWriter):
		return uint32(kgo.SaramaCompatHasher(func(key []byte) uint32 {
			h := fnv.New32a()
			h.Write(key)
			return h.Sum32()
		})([]byte(key), int(count)))
	case "jump_hash":
		return wire.ShardOf([]byte(key), true, count, wire.RoutingJump)
	}
	return wire.ShardOf([]byte(key), true, count, wire.RoutingModulo)
}

// server is a broker or relay with a client for each protocol.
type server struct {
	*simcluster.Node

	native *client.Client
	http   keymodel.Endpoint
	kafka  *kafkatest.Client
}

func (k *keyOrder) connect(n *simcluster.Node) *server {
	dial := k.c.Net.Host(simcluster.ClientHost).DialContext
	s := &server{
		Node:   n,
		native: n.Client(func(cfg *client.Config) { cfg.Transport = client.TransportTCP }), // cheaper than QUIC
		http:   keymodel.Endpoint{Addr: n.Config.HTTP.Listen, Tenant: simcluster.Tenant, Token: k.c.Token, Stream: clientName(tableStream), Dial: dial},
		kafka: &kafkatest.Client{User: simcluster.Tenant, Token: k.c.Token, Dial: func(ctx context.Context) (net.Conn, error) {
			return dial(ctx, "tcp", n.Config.Kafka.Listen)
		}},
	}
	k.t.Cleanup(s.kafka.Close)
	return s
}

func (k *keyOrder) anyServer() *server {
	return pick(k.run, slices.DeleteFunc(slices.Clone(k.servers), func(s *server) bool { return !s.Running() })...)
}

func (k *keyOrder) drawWriters() {
	k.messageIDs, k.outdatedCounts = k.kills || k.oneIn(2), k.oneIn(3)
	k.writers = []writerKind{goWriter, httpWriter}
	matching, count := writerKind(k.spec.Routing), 5
	if (matching == murmur2Writer || matching == crc32Writer) && k.oneIn(2) {
		k.writers = append(k.writers, matching)
	} else if !k.oneIn(8) {
		k.writers, count = append(k.writers, murmur2Writer, crc32Writer, fnv1aWriter), pick(k.run, 1, 2, 3, 4, 6)
		if k.oneIn(3) {
			k.writers = append(k.writers, customWriter)
		}
	}
	k.rand.Shuffle(len(k.writers), func(i, j int) { k.writers[i], k.writers[j] = k.writers[j], k.writers[i] })
	k.writers = k.writers[:min(count, len(k.writers))]
}

func (k *keyOrder) drawValue() string {
	if k.oneIn(3) {
		return ""
	}
	return k.model.newValue(0)
}

func (k *keyOrder) writeSome(writers []writerKind) {
	for range 4 + k.rand.IntN(12) {
		k.send(k.newWrite(pick(k.run, writers...), pick(k.run, k.keys...), k.drawValue()), k.anyServer())
		if k.oneIn(24) {
			k.evictViews()
		}
	}
}

// newWrite returns a write with the shard in which it must be stored.
func (k *keyOrder) newWrite(kind writerKind, key, value string) *keyWrite {
	w := &keyWrite{update: update{key: key, value: value}, writer: kind, count: k.shards()}
	if k.outdatedCounts && !kind.isNative() {
		w.count = pick(k.run, k.counts...)
	}
	switch {
	case kind.isNative():
		w.shard = hashShard(k.spec.Routing, key, w.count)
	case kind == customWriter:
		w.shard = k.rand.Uint32N(w.count)
	default:
		w.shard = hashShard(string(kind), key, w.count)
	}
	return w
}

// send repeats a write until it is acknowledged, and adds it to the model.
func (k *keyOrder) send(w *keyWrite, via *server) {
	w.number, w.began, w.via = len(k.model.writes), time.Now(), via.Name
	var id string
	if k.messageIDs {
		id = fmt.Sprint(w.number)
	}
	testkit.Retry(k.t, fmt.Sprint("write ", w), 100*time.Millisecond, func(ctx context.Context) error {
		err := via.write(ctx, w, id)
		if err != nil && !keymodel.IsTransient(err) && !kafkatest.Retriable(err) {
			k.t.Fatalf("write %v: got %v, want success or a retryable error%s", w, err, k.model.history(w.key))
		}
		return err
	})
	k.model.writes = append(k.model.writes, w)
	k.shared.acked.Store(int64(len(k.model.writes)))
	time.Sleep(2*maxSkew + time.Millisecond)
}

// write sets the offset of w. Kafka producers ignore the message ID, which may be empty.
func (s *server) write(ctx context.Context, w *keyWrite, id string) error {
	switch w.writer {
	case goWriter:
		receipt, err := s.native.Publish(ctx, s.http.Stream, client.Message{Key: []byte(w.key), Payload: bytesOrNil(w.value), Tombstone: w.value == "", ID: id})
		w.offset = receipt.Offset
		return err
	case httpWriter:
		query := url.Values{"key": {w.key}, "tombstone": {fmt.Sprint(w.value == "")}}
		request := wstest.Request{Op: http.MethodPost, Path: "/records?" + query.Encode(), Body: []byte(w.value)}
		if id != "" {
			request.Headers = map[string]string{"Idempotency-Key": id}
		}
		return s.http.Do(ctx, request, func(body io.Reader) error {
			return json.NewDecoder(body).Decode(&struct{ Offset *uint64 }{&w.offset})
		})
	default:
		record := kafkatest.Record{Key: []byte(w.key), Value: bytesOrNil(w.value), TimeMillis: w.began.UnixMilli() - 1000*int64(w.number%7)}
		batch := kafkatest.Batch{Producer: 1 + int64(w.number), Records: []kafkatest.Record{record}}
		offsets, err := s.kafka.Produce(ctx, kafkatest.Partition{Topic: tableStream, Index: int32(w.shard)}, batch)
		if err == nil {
			w.offset = uint64(offsets[0])
		}
		return err
	}
}
