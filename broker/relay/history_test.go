package relay

import (
	"errors"
	"fmt"
	"io"
	"testing"

	"github.com/google/go-cmp/cmp"

	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
)

// frame returns n records starting at base, each with its offset as the payload.
func frame(base uint64, n int) client.Frame {
	f := client.Frame{Base: base}
	for i := range n {
		f.Records.Bytes = wire.AppendRecord(f.Records.Bytes, fmt.Append(nil, base+uint64(i)))
		f.Records.Count++
	}
	return f
}

// shownPage formats a page as "base+count" for each frame, followed by the next offset.
func shownPage(t *testing.T, p seglog.Page) []string {
	t.Helper()
	var out []string
	for b := p.Frames; len(b) > 0; {
		f, err := wire.PeekOffsetFrame(b)
		if err != nil {
			t.Fatal(err)
		}
		records, err := wire.ParseRecords(f.Count, b[wire.OffsetFrameOverhead:f.Size])
		if err != nil {
			t.Fatal(err)
		}
		for i, payload := range records.All() {
			if want := fmt.Sprint(f.Base + uint64(i)); string(payload) != want {
				t.Errorf("offset %s holds %q", want, payload)
			}
		}
		out = append(out, fmt.Sprintf("%d+%d", f.Base, f.Count))
		b = b[f.Size:]
	}
	return append(out, fmt.Sprintf("next %d", p.Next))
}

// A page ends at the limit, even inside or before a frame, and the offsets before a frame are skipped.
func TestPagesEndAtTheLimit(t *testing.T) {
	h := &historySub{next: 10, frames: []client.Frame{frame(10, 5), frame(15, 5), frame(22, 8)}}
	for _, step := range []struct {
		limit uint64
		max   int
		want  []string
	}{
		{limit: 12, max: 1 << 20, want: []string{"10+2", "next 12"}},
		{limit: 16, max: 1 << 20, want: []string{"12+3", "15+1", "next 16"}},
		{limit: 40, max: 1, want: []string{"16+4", "next 20"}},
		{limit: 21, max: 1 << 20, want: []string{"next 21"}},
		{limit: 22, max: 1 << 20, want: []string{"next 22"}},
		{limit: 40, max: 1 << 20, want: []string{"22+8", "next 30"}},
	} {
		p, err := h.nextPage(step.limit, step.max, nil)
		if err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(step.want, shownPage(t, p)); diff != "" {
			t.Errorf("below %d: (-want +got)\n%s", step.limit, diff)
		}
		if h.next != p.Next {
			t.Errorf("below %d: it goes on at %d, the page at %d", step.limit, h.next, p.Next)
		}
	}
}

// A filtered page spans the offsets of other keys, and a frame without records advances the page only up to the limit.
func TestFilteredPages(t *testing.T) {
	h := &historySub{keys: client.Keys("ann"), next: 10, frames: []client.Frame{frame(12, 1), frame(20, 2), frame(30, 0), frame(40, 1)}}
	for _, step := range []struct {
		limit uint64
		want  []string
	}{
		{limit: 50, want: []string{"12+1", "20+2", "next 22"}},
		{limit: 25, want: []string{"next 25"}},
		{limit: 30, want: []string{"next 30"}},
		{limit: 50, want: []string{"40+1", "next 41"}},
	} {
		p, err := h.nextPage(step.limit, 1<<20, nil)
		if diff := cmp.Diff(step.want, shownPage(t, p)); err != nil || diff != "" || h.next != p.Next {
			t.Errorf("below %d: continues at %d, %v: (-want +got)\n%s", step.limit, h.next, err, diff)
		}
	}
}

// A large frame requests memory first, and a gap is an error.
func TestPageAsksForMemory(t *testing.T) {
	large := client.Frame{Base: 3, Records: wire.RecordsOf(make([]byte, largeFrameBytes))}
	h := &historySub{next: 3, frames: []client.Frame{large}}
	p, err := h.nextPage(10, 1000, nil)
	if err != nil || p.Need <= largeFrameBytes || len(p.Frames) > 0 || p.Next != 3 {
		t.Fatalf("need %d, next %d, %v", p.Need, p.Next, err)
	}
	if p, err = h.nextPage(10, p.Need, nil); err != nil || p.Records != 1 || p.Next != 4 {
		t.Errorf("%d records, next %d, %v", p.Records, p.Next, err)
	}
	h = &historySub{next: 3, frames: []client.Frame{{Base: 5, Records: wire.RecordsOf(nil), Gap: 2}}}
	if _, err := h.nextPage(10, 1000, nil); !errors.Is(err, errHistoryGap) {
		t.Errorf("a hole: %v", err)
	}
}

// A history reader reports a removed offset as too old. Any other upstream error asks the subscriber to resubscribe,
// and none is reported as corruption.
func TestHistoryReadErrors(t *testing.T) {
	var r historyReader
	old, ok := errors.AsType[*seglog.TooOldError](r.readError(&client.CursorError{Reason: wire.CursorTooOld, Requested: 3, Available: 8}))
	if !ok || old.Requested != 3 || old.Oldest != 8 {
		t.Errorf("a position that is gone: %+v", old)
	}
	for _, err := range []error{&client.LostError{Err: io.EOF}, &client.CursorError{Reason: "in_future"}, errHistoryFull} {
		if got := r.readError(err); !errors.Is(got, seglog.ErrClosed) || !errors.Is(got, err) {
			t.Errorf("%v: %v", err, got)
		}
	}
	if !errors.Is(errHistoryGap, seglog.ErrClosed) {
		t.Errorf("a hole: %v", errHistoryGap)
	}
}
