package fieldtest

import (
	"context"
	"fmt"
	"testing"
	"time"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

// BatchRecords is the number of records in a batch.
const BatchRecords = 3

const (
	firstTime = 1_700_000_000_000
	// firstSequence makes the second batch wrap.
	firstSequence = wire.MaxRecordSequence - BatchRecords - 1
)

// Producer is one idempotent producer of a stream in the namespace "default". It must be the only writer.
type Producer struct {
	Stream string
	// Offsets has the first offset of each stored batch.
	Offsets []uint64
}

func (p *Producer) stream() client.Stream { return client.Stream{Namespace: "default", Name: p.Stream} }

func batch(n int) wire.Records {
	var b wire.MetadataBuilder
	at := int64(firstTime + n)
	b.Add(&wire.Attributes{Keyed: true, Key: []byte("k"), Null: true, HasProducerTime: true, ProducerTime: at})
	b.Add(&wire.Attributes{Headers: wire.Headers(nil).Append("empty", nil).Append("null", nil), NullHeaders: 2, HasProducerTime: true, ProducerTime: at - 1})
	b.Add(&wire.Attributes{})
	r := wire.RecordsOf(nil, nil, []byte("value"))
	r.Meta = b.Metadata()
	return r.WithSequencing(wire.RecordSequence)
}

// Want returns what Describe returns for record i of batch n.
func Want(n, i int) string {
	return [...]string{
		fmt.Sprintf(`"" key="k" null=true time=%d`, firstTime+n),
		fmt.Sprintf(`"" key="" null=false time=%d empty:false null:true`, firstTime+n-1),
		`"value" key="" null=false`,
	}[i]
}

// Describe returns the fields of a delivered record as text.
func Describe(payload []byte, m *client.Metadata) string {
	s := fmt.Appendf(nil, "%q key=%q null=%t", payload, m.Key, m.Null)
	if !m.ProducerTime.IsZero() {
		s = fmt.Appendf(s, " time=%d", m.ProducerTime.UnixMilli())
	}
	for _, h := range m.Headers {
		s = fmt.Appendf(s, " %s:%t", h.Name, h.Value == nil)
	}
	return string(s)
}

// Send pipelines the batches from..to-1, and returns their offsets or the first error.
func (p *Producer) Send(c *client.Client, epoch uint16, from, to int) ([]uint64, error) {
	f, err := c.NewForwarder(p.stream())
	if err != nil {
		return nil, err
	}
	defer f.Close()
	offsets, results := make([]uint64, to-from), make(chan error, to-from)
	for n := from; n < to; n++ {
		f.Send(&client.Forward{
			Shard: new(uint32(0)), Records: batch(n), Idempotent: true, Producer: 7,
			Sequence: wire.PackRecordSequence(epoch, uint32(firstSequence+n*BatchRecords)&wire.MaxRecordSequence),
			Done:     func(offset uint64, err error) { offsets[n-from] = offset; results <- err },
		})
	}
	for range offsets {
		if e := <-results; err == nil {
			err = e
		}
	}
	return offsets, err
}

// Extend repeats the last two batches, publishes two new ones in epoch 1, and verifies the offsets and the shard.
func (p *Producer) Extend(t *testing.T, c *client.Client) {
	t.Helper()
	stored := len(p.Offsets)
	from := max(stored-2, 0)
	var offsets []uint64
	testkit.Retry(t, "the batches are acknowledged", 50*time.Millisecond, func(context.Context) (err error) {
		offsets, err = p.Send(c, 1, from, stored+2)
		return err
	})
	for n := from; n < stored; n++ {
		if offsets[n-from] != p.Offsets[n] {
			t.Fatalf("%s: repeated batch %d has offset %d, want %d", p.Stream, n, offsets[n-from], p.Offsets[n])
		}
	}
	p.Offsets = append(p.Offsets, offsets[stored-from:]...)
	p.Verify(t, c)
}

// Verify checks the records that a subscription and a page return.
func (p *Producer) Verify(t *testing.T, c *client.Client) {
	t.Helper()
	var sub *client.Subscription
	testkit.Retry(t, "the subscription starts", 50*time.Millisecond, func(context.Context) (err error) {
		sub, err = c.Subscribe(t.Context(), p.stream(), client.SubscribeConfig{Start: client.Earliest(), Metadata: true})
		return err
	})
	defer func() { testkit.Must(t, sub.Close()) }()
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Timeout)
	defer cancel()
	page, _, err := c.Read(ctx, p.stream(), client.ReadConfig{From: p.Offsets[0]})
	if err != nil || len(page) != len(p.Offsets)*BatchRecords {
		t.Fatalf("%s: read %d records of %d batches: %v", p.Stream, len(page), len(p.Offsets), err)
	}
	for at, read := range page {
		n, i := at/BatchRecords, at%BatchRecords
		delivered, err := sub.Next(ctx)
		testkit.Must(t, err)
		for _, e := range []client.Event{read, delivered} {
			if got := Describe(e.Payload, e.Metadata); got != Want(n, i) || e.Offset != p.Offsets[n]+uint64(i) {
				t.Fatalf("%s: got %s at offset %d, want %s at %d", p.Stream, got, e.Offset, Want(n, i), p.Offsets[n]+uint64(i))
			}
		}
	}
}

// WantEnd verifies that the shard's bounds end after the last batch, and returns its committed mark.
func (p *Producer) WantEnd(t *testing.T, c *client.Client, tenant string) (mark uint64) {
	t.Helper()
	response, err := c.Request(t.Context(), &wire.ShardBounds{StreamRef: wire.StreamRef{TenantID: tenant, Namespace: "default", Stream: p.Stream}}, nil)
	b, ok := response.(*wire.ShardBoundsView)
	if end := p.Offsets[len(p.Offsets)-1] + BatchRecords; !ok || b.Oldest != p.Offsets[0] || b.End != end || b.Mark < end {
		t.Fatalf("%s: got bounds %+v, %v; want offsets %d to %d", p.Stream, response, err, p.Offsets[0], end)
	}
	return b.Mark
}

// Produce stores a keyed record in a chosen shard, as a Kafka producer does.
func Produce(t *testing.T, c *client.Client, s client.Stream, shard uint32, key, payload string) {
	t.Helper()
	f, err := c.NewForwarder(s)
	testkit.Must(t, err)
	defer f.Close()
	var b wire.MetadataBuilder
	b.Add(&wire.Attributes{Keyed: true, Key: []byte(key), HasProducerTime: true, ProducerTime: firstTime})
	r, done := wire.RecordsOf([]byte(payload)), make(chan error, 1)
	r.Meta = b.Metadata()
	f.Send(&client.Forward{Shard: &shard, Records: r, Done: func(_ uint64, err error) { done <- err }})
	testkit.Must(t, <-done)
}
