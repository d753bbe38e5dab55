package wire

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

// referenceCheck stops at the first error. It rejects wide headers if wide is nil, and otherwise reports them there.
func referenceCheck(r Records, wide *bool) (err error) {
	if len(r.Meta) == 0 {
		return nil
	}
	hasNulls := false
	var a Attributes
	expanded := int64(len(r.Bytes)) // batch size with keys and headers repeated for each record, as in JSON and SQL
	for c := r.Meta.runs(); len(c.b) > 0; {
		n, fields := c.readRun(&a)
		switch {
		case c.invalidField != "":
			return malformed("metadata", "bad "+c.invalidField)
		case fields&runPrivate != 0:
			return malformed("metadata", "bad fields")
		case fields&(runTime|runPublisher) != 0:
			return errors.New("only the broker sets the time and the publisher of a record")
		case len(a.Key) > MaxKey:
			return fmt.Errorf("%w: a key has %d bytes, the limit is %d", ErrMetadataLimit, len(a.Key), MaxKey)
		}
		if err := a.Headers.Check(); err != nil {
			if wide == nil || !a.Headers.wellFormed() {
				return err
			}
			*wide = true
		}
		hasNulls = hasNulls || a.Null || a.NullHeaders != 0
		expanded += int64(n) * int64(len(a.Key)+len(a.Headers))
	}
	if size := max(expanded, int64(r.Size())); size > MaxRecordsWithMetadata {
		return fmt.Errorf("%w: the batch has %d bytes with its keys and headers, the limit is %d", ErrMetadataLimit, size, MaxRecordsWithMetadata)
	}
	if hasNulls {
		err = r.checkNulls()
	}
	return err
}

func referenceCheckIDs(m Metadata) error {
	count := 0
	for id := range m.IDs() {
		if len(id) > MaxMessageID {
			return fmt.Errorf("%w: a message ID has %d bytes, the limit is %d", ErrMetadataLimit, len(id), MaxMessageID)
		}
		count++
	}
	if count > MaxBatchIDs {
		return fmt.Errorf("%w: the batch has %d message IDs, the limit is %d", ErrMetadataLimit, count, MaxBatchIDs)
	}
	return nil
}

// referenceSummary scans the metadata once for each field.
func referenceSummary(r Records, allowWideHeaders bool) PublishSummary {
	s := PublishSummary{
		IDErr: referenceCheckIDs(r.Meta), HasIDs: r.Meta.HasIDs(), HasKeys: len(slices.Collect(r.Meta.Keys())) > 0,
		HasHeaders: r.Meta.HasHeaders(), HasFields: r.Meta.HasFields(),
	}
	var wide *bool
	if allowWideHeaders {
		wide = &s.HasWideHeaders
	}
	s.Err = referenceCheck(r, wide)
	return s
}

// randomPublish returns a batch that often breaks several rules, so that the order of the errors matters.
func randomPublish(random *rand.Rand) Records {
	oneIn := func(n int) bool { return random.IntN(n) == 0 }
	sized := func(limit int) []byte { return make([]byte, []int{0, 1, 1, 1, limit, limit + 1}[random.IntN(6)]) }
	var meta Metadata
	var payloads [][]byte
	add := func(count int, a Attributes) {
		meta = meta.Append(uint32(count), a)
		payloads = append(payloads, slices.Repeat([][]byte{make([]byte, random.IntN(2))}, count)...)
	}
	for range random.IntN(5) {
		a := Attributes{Keyed: oneIn(3), Key: sized(MaxKey), Null: oneIn(8), HasProducerTime: oneIn(8)}
		if oneIn(3) {
			a.ID = sized(MaxMessageID)
		}
		if oneIn(3) {
			a.Headers = Headers(strings.Repeat("\x01n\x00", len(sized(MaxHeaders))))
			a.NullHeaders = random.Uint64N(3)
		}
		switch random.IntN(60) {
		case 0:
			a.TimeMicros = 1
		case 1:
			a.Publisher = []byte("p")
		case 2:
			a.Private = []byte("p")
		case 3:
			for range MaxBatchIDs {
				add(1, Attributes{ID: []byte("i")})
			}
		case 4:
			add(MaxRecordsWithMetadata/MaxKey+1, Attributes{Keyed: true, Key: make([]byte, MaxKey)})
		}
		add(random.IntN(3), a)
	}
	if len(meta) > 0 && oneIn(8) {
		meta[random.IntN(len(meta))] ^= 1 << random.IntN(8)
	}
	if oneIn(8) {
		meta = meta[:random.IntN(len(meta)+1)]
	}
	r := RecordsOf(payloads...)
	if r.Meta = meta; oneIn(8) {
		return r.WithSequencing(RecordSequence)
	}
	return r
}

func TestPublishSummaryMatchesSeparateScans(t *testing.T) {
	describe := func(s PublishSummary) string {
		return fmt.Sprintf("%+v, limit errors %t and %t", s, errors.Is(s.Err, ErrMetadataLimit), errors.Is(s.IDErr, ErrMetadataLimit))
	}
	unseen := []string{
		"{Err:<nil> IDErr:<nil>", "HasWideHeaders:true", "bad fields", "bad key", "only the broker", "a key has", "65 headers",
		"with its keys and headers", "null value", "a message ID has", "message IDs, the limit",
	}
	random := rand.New(rand.NewPCG(1, 0)) // testkit imports this package
	for i := range 3000 {
		r, allowWide := randomPublish(random), i%2 == 0
		got, want := describe(r.SummarizePublish(allowWide)), describe(referenceSummary(r, allowWide))
		if got != want {
			t.Fatalf("SummarizePublish(%t) of batch %d, %.64x:\n got %s\nwant %s", allowWide, i, r.Meta, got, want)
		}
		unseen = slices.DeleteFunc(unseen, func(result string) bool { return strings.Contains(got, result) })
	}
	if len(unseen) > 0 {
		t.Errorf("results that no batch had: got %q, want none", unseen)
	}
}

func TestPublishSummaryDoesNotAllocate(t *testing.T) {
	a := Attributes{Keyed: true, Key: []byte("k"), ID: []byte("i"), Null: true, HasProducerTime: true}
	a.AddHeader(0, []byte("n"), nil)
	r := RecordsOf(nil, nil)
	r.Meta = r.Meta.Append(1, a).Append(1, a)
	var got PublishSummary
	if n := testing.AllocsPerRun(100, func() { got = r.SummarizePublish(true) }); n != 0 {
		t.Errorf("SummarizePublish: got %v allocations, want 0", n)
	}
	if want := (PublishSummary{HasIDs: true, HasKeys: true, HasHeaders: true, HasFields: true}); got != want {
		t.Errorf("SummarizePublish: got %+v, want %+v", got, want)
	}
}
