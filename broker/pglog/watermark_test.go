package pglog

import (
	"testing"

	"github.com/jackc/pgx/v5/pgtype"

	"felix.dev/felix/broker/wire"
)

// A log has been replaced if it ends before the watermark, or has a different record there.
func TestWatermarkDetectsReplacedLog(t *testing.T) {
	at := func(v int64) pgtype.Int8 { return pgtype.Int8{Int64: v, Valid: true} }
	none := pgtype.Int8{}
	for _, c := range []struct {
		what string
		was  watermark
		got  page
		same bool
	}{
		{"the same", watermark{mark: 5, lastRecordTime: at(7)}, page{next: 5, markTime: at(7)}, true},
		{"goes on", watermark{mark: 5, lastRecordTime: at(7)}, page{next: 9, markTime: at(7)}, true},
		{"another record", watermark{mark: 5, lastRecordTime: at(7)}, page{next: 9, markTime: at(8)}, false},
		{"ends before", watermark{mark: 5, lastRecordTime: at(7)}, page{next: 4}, false},
		{"retention took it", watermark{mark: 5, lastRecordTime: at(7)}, page{next: 9, oldest: 6}, true},
		{"a person removed it", watermark{mark: 5, lastRecordTime: at(7)}, page{next: 9}, true},
		{"a record where there was none", watermark{mark: 5}, page{next: 9, markTime: at(8)}, false},
		{"a hole stays", watermark{mark: 5}, page{next: 9}, true},
		{"a replica where it is not removed yet", watermark{mark: 5, maybeTrimmed: true}, page{next: 9, markTime: at(8)}, true},
		{"nothing was seen", watermark{}, page{next: 9}, true},
	} {
		if err := c.was.check("x", &c.got); (err == nil) != c.same {
			t.Errorf("%s: %v", c.what, err)
		}
	}
	records := func(upTo uint64, times ...int64) *page {
		p := &page{}
		for i, v := range times {
			p.add(upTo-uint64(len(times)-i), wire.Attributes{TimeMicros: v}, nil)
		}
		return p
	}
	for _, c := range []struct {
		what string
		was  watermark
		got  *page
		mark uint64
		want watermark
	}{
		{"records", watermark{mark: 5, lastRecordTime: at(7)}, records(7, 8, 9), 7, watermark{mark: 7, lastRecordTime: at(9)}},
		{"records, and a hole", watermark{mark: 5, lastRecordTime: at(7)}, records(7, 8, 9), 8, watermark{mark: 8}},
		{"nothing", watermark{mark: 5, lastRecordTime: at(7)}, &page{markTime: at(7)}, 5, watermark{mark: 5, lastRecordTime: at(7)}},
		{"nothing, and retention", watermark{mark: 5, lastRecordTime: at(7)}, &page{markTime: none, oldest: 5}, 5, watermark{mark: 5, lastRecordTime: at(7)}},
		{"retention was faster", watermark{mark: 5, lastRecordTime: at(7)}, &page{oldest: 9}, 9, watermark{mark: 9, maybeTrimmed: true}},
		{"it is there after all", watermark{mark: 5, maybeTrimmed: true}, &page{markTime: at(7)}, 5, watermark{mark: 5, lastRecordTime: at(7)}},
	} {
		if got := c.was.advance(c.got, c.mark); *got != c.want {
			t.Errorf("%s: %+v, want %+v", c.what, *got, c.want)
		}
	}
	if got := initialWatermark(5, &page{markTime: at(3)}); *got != (watermark{mark: 5, lastRecordTime: at(3)}) {
		t.Errorf("%+v", *got)
	}
	if got := initialWatermark(5, &page{oldest: 5}); !got.maybeTrimmed {
		t.Errorf("%+v", *got)
	}
}
