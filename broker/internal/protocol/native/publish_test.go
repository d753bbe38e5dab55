package native

import (
	"io"
	"log/slog"
	"testing"
	"time"

	"github.com/quic-go/quic-go"

	"felix.dev/felix/broker/auth"
	"felix.dev/felix/broker/internal/service"
	"felix.dev/felix/broker/metrics"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/testkit"
)

// repeat reads the same bytes again and again.
type repeat struct {
	b  []byte
	at int
}

func (r *repeat) Read(p []byte) (int, error) {
	n := copy(p, r.b[r.at:])
	r.at = (r.at + n) % len(r.b)
	return n, nil
}

func (r *repeat) CancelRead(quic.StreamErrorCode) {}

type discardStream struct{ io.Writer }

func (discardStream) Close() error                     { return nil }
func (discardStream) CancelWrite(quic.StreamErrorCode) {}
func (discardStream) SetWriteDeadline(time.Time) error { return nil }

// oneStream is a directory with a single stream.
type oneStream struct{ st *stream.Stream }

func (d oneStream) Stream(stream.Name) (*stream.Stream, error) { return d.st, nil }
func (oneStream) Generation() uint64                           { return 0 }
func (oneStream) Brokers() []wire.Broker                       { return nil }

// The budget covers an acked binary publish from its header to its acknowledgement, without the shard.
func TestPublishAllocations(t *testing.T) {
	m, err := metrics.New(nil)
	testkit.Must(t, err)
	shards := []stream.Place{new(stream.Shard), new(stream.Shard), new(stream.Shard), new(stream.Shard)}
	svc := service.New(&service.Config{
		Directory: oneStream{stream.NewStream(stream.Name{Tenant: "t", Namespace: "n", Stream: "s"}, "1", stream.Memory, wire.RoutingModulo, shards)},
		Metrics:   m, Log: slog.New(slog.DiscardHandler), TenantLimit: func(string) service.TenantLimit { return service.TenantLimit{} },
		MaxRecordBytes: wire.MaxRecord, MaxBatchBytes: wire.MaxRecordsBytes,
	})
	defer svc.Close()
	conn, err := svc.Connect(t.Context(), "client", nil)
	testkit.Must(t, err)
	defer conn.Close()
	frame := wire.AppendPublish(nil, &wire.Publish{
		Acked: true, RequestID: 1, AckMode: wire.AckPerBatch, Tenant: []byte("t"), Namespace: []byte("n"), Stream: []byte("s"),
		Keyed: true, Key: []byte("k"), Records: wire.RecordsOf(make([]byte, 256)),
	})
	s := newSession(&Conn{Conn: conn, Protocol: &Protocol{Service: svc}}, &repeat{b: frame}, discardStream{io.Discard}, 0)
	defer s.out.finish()
	if e := s.Assume(auth.NewPrincipal("alice", "t", []string{"stream.publish:*"})); e != nil {
		t.Fatal(e)
	}
	s.Offer = wire.Offer{Flags: 0x1FFF, Features: 0xFB77_FFFF &^ wire.FeaturePublishPipeline}
	s.frames.SetLimit(wire.MaxPayload)
	one := func() {
		head, err := s.frames.Next()
		if err != nil {
			t.Fatal(err)
		}
		p, shard, err := s.readPublish(head)
		if err != nil || shard == nil {
			t.Fatalf("shard %v, error %v", shard, err)
		}
		p.done(stream.Result{Offset: 1})
	}
	one() // fills the caches
	if n := testing.AllocsPerRun(2000, one); n > 2 {
		t.Errorf("%.1f allocations for a publish, want at most 2", n)
	}
}

func TestPublishWidthPinsOnlyIdempotentBatches(t *testing.T) {
	var s session
	testkit.Must(t, s.publishWidth(&wire.PublishWidth{Namespace: "default", Stream: "s", Shards: 2}))
	for _, c := range []struct {
		stream     string
		idempotent bool
		want       uint32
	}{{"s", true, 2}, {"s", false, 0}, {"other", true, 0}} {
		if got := s.pin.forBatch([]byte("default"), []byte(c.stream), c.idempotent); got.Shards != c.want {
			t.Errorf("%s, idempotent %t: got %d shards, want %d", c.stream, c.idempotent, got.Shards, c.want)
		}
	}
}
