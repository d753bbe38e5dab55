package bench

import (
	"context"
	"fmt"
	"math/rand/v2"
)

// jsonSpan is the size of the JSON text from which record bodies are cut. It far exceeds a batch, so a batch repeats no
// text, which would inflate the compression ratio.
const jsonSpan = 8 << 20

// newPattern returns the run's payload pattern, which contains random bytes, or JSON text with --compress.
func (p *params) newPattern() *pattern {
	out := newPattern(p.Seed, p.Size)
	if p.Compress {
		out.bytes, out.span, out.stride = orderEvents(p.Seed, jsonSpan+p.Size), jsonSpan, uint64(p.Size)
	}
	return out
}

// orderEvents returns at least size bytes of JSON objects with the same fields and random values.
func orderEvents(seed uint64, size int) []byte {
	rng := rand.New(rand.NewPCG(seed, 0)) //nolint:gosec // test data
	pick := func(words ...string) string { return words[rng.IntN(len(words))] }
	var b []byte
	for len(b) < size {
		b = fmt.Appendf(b, `{"order_id":"%016x","customer_id":%d,"status":%q,"created_at":%d,"currency":%q,`+
			`"item":{"sku":"SKU-%05d","quantity":%d,"unit_price":%.2f},"shipping":{"method":%q,"country":%q}}`+"\n",
			rng.Uint64(), rng.IntN(1e6), pick("created", "paid", "packed", "shipped", "delivered", "cancelled"),
			17e11+rng.Int64N(1e7), pick("EUR", "USD", "GBP", "JPY"), rng.IntN(1e5), 1+rng.IntN(9), 500*rng.Float64(),
			pick("standard", "express", "pickup"), pick("DE", "FR", "US", "GB", "JP", "BR", "IN", "CA"))
	}
	return b
}

type compressionMeter interface {
	compressionRatio(ctx context.Context, recordSize int) float64
}

// compressionRatio returns the payload bytes that the broker has delivered per byte of event frames, or 0 if unknown.
func (a *brokerAccess) compressionRatio(ctx context.Context, recordSize int) float64 {
	const records, sent = "felix_egress_records_total", "felix_egress_bytes_total"
	if a.admin == nil {
		return 0
	}
	values, err := scrape(ctx, a.admin, records, sent)
	if err != nil || values[sent] == 0 {
		return 0
	}
	return values[records] * float64(recordSize) / values[sent]
}
