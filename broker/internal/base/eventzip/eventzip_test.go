package eventzip

import (
	"bytes"
	"compress/flate"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"runtime"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"pgregory.net/rapid"

	"felix.dev/felix/broker/internal/base/memory"
)

// prices returns n events from an offset on. Their ids have the given text around the offset.
func prices(from, n int, before, after string) []byte {
	random := rand.New(rand.NewPCG(uint64(from), 1))
	var text []byte
	for offset := from; offset < from+n; offset++ {
		text = fmt.Appendf(text, `data: {"shard":1,"offset":%d,"time":"2026-01-05T09:30:00.%06dZ","key":"k%d","payload":"{\"bid\":%.2f,\"ask\":%.2f,\"volume\":%d,\"currency\":\"EUR\"}"}`,
			offset, random.IntN(1e6), offset, 900*random.Float64(), 900*random.Float64(), random.IntN(1e6))
		text = fmt.Appendf(text, "\nid: %s%d%s\n\n", before, offset+1, after)
	}
	return text
}

type fataler interface {
	Helper()
	Fatalf(string, ...any)
}

// checkedAppend returns the blocks of text. It checks that another decoder releases the text without any later input.
func checkedAppend(t fataler, c *Cache, text []byte) []byte {
	t.Helper()
	out := c.Append(nil, 0, text)
	got, err := io.ReadAll(flate.NewReader(bytes.NewReader(out)))
	if !errors.Is(err, io.ErrUnexpectedEOF) || !bytes.Equal(got, text) {
		t.Fatalf("decoding: got %q, %v; want %q and no final block", got, err, text)
	}
	if !bytes.HasSuffix(out, []byte(SyncMarker)) || len(out) > MaxSize(len(text)) {
		t.Fatalf("Append: got %d bytes that end with %x; want at most %d and a sync marker", len(out), out[len(out)-4:], MaxSize(len(text)))
	}
	return out
}

func TestConcurrentResponsesShareOneCompression(t *testing.T) {
	c, text := NewCache(nil), prices(1000, 40, "", "@bcdfghjk")
	var responses sync.WaitGroup
	for range 50 {
		responses.Go(func() { c.Append(nil, 0, text) })
	}
	responses.Wait()
	if size := len(checkedAppend(t, c, text)); size > len(text)/4 || c.Compressions() != 1 {
		t.Errorf("got %d of %d bytes after %d compressions, want at most a quarter after 1", size, len(text), c.Compressions())
	}
	c.Append(nil, c.Scope("other"), text)
	if got := c.Compressions(); got != 2 {
		t.Errorf("compressions after another stream sent the text: got %d, want 2", got)
	}
}

func TestResponsesWithDifferentIDsShareOneCompression(t *testing.T) {
	for _, shards := range [][2]int{{0, 1}, {1, 0}, {1, 2}, {7, 8}, {40, 23}} {
		for _, events := range []int{2, 40, 100} {
			c := NewCache(nil)
			const texts = 10
			for page := range 5 {
				offsets := func(n int, format string) (list string) {
					for i := range n {
						list += fmt.Sprintf(format, 1000+(page+1)*(i+7)*13)
					}
					return list
				}
				for i := range texts {
					checkedAppend(t, c, prices(1000+i*events, events, offsets(shards[0], "%d,"), offsets(shards[1], ",%d")+"@bcdfghjk"))
				}
			}
			if got := c.Compressions(); got != texts {
				t.Errorf("%d events between %v other shards: got %d compressions, want %d", events, shards, got, texts)
			}
		}
	}
}

func TestPlaceholdersIdentifyTheirPositions(t *testing.T) {
	seen := map[[2]byte]bool{}
	for i := range masks {
		pair := [2]byte{masks[i], probes[i]}
		if seen[pair] || pair[0] == pair[1] || pair[0] == '\n' || pair[1] == '\n' {
			t.Fatalf("position %d: got the placeholders %q, want a new pair of different bytes within a line", i, pair)
		}
		seen[pair] = true
	}
}

// Long runs end references inside an id, payloads can resemble placeholders, and writes can end anywhere.
func TestBlocksDecodeForAnyIDs(t *testing.T) {
	c := NewCache(nil)
	rapid.Check(t, func(t *rapid.T) {
		payload := rapid.Custom(func(t *rapid.T) string {
			filler := rapid.SampledFrom([]string{"x", "ab", string(masks[:9]), "12,"}).Draw(t, "filler")
			return strings.Repeat(filler, rapid.IntRange(0, 300).Draw(t, "repeats"))
		})
		payloads := rapid.SliceOfN(payload, 1, 12).Draw(t, "payloads")
		before, after := rapid.IntRange(0, 70).Draw(t, "before"), rapid.IntRange(0, 70).Draw(t, "after")
		cutStart, cutEnd := rapid.IntRange(0, 9).Draw(t, "start"), rapid.IntRange(0, 9).Draw(t, "end")
		odd := rapid.IntRange(0, 30).Draw(t, "event with other offsets")
		for _, digit := range []string{"1", "2"} {
			var text []byte
			for i, p := range payloads {
				if i == odd {
					digit = "3"
				}
				text = fmt.Appendf(text, "data: %s\nid: %s%d%s@t\n\n", p, strings.Repeat(digit+",", before), 95+i, strings.Repeat(","+digit, after))
			}
			checkedAppend(t, c, text[cutStart:max(cutStart, len(text)-cutEnd)])
		}
	})
}

func FuzzAppend(f *testing.F) {
	f.Add(prices(8, 4, "5,", ",7~9@t"))
	f.Add(prices(8, 4, ",", ""))
	c := NewCache(nil)
	f.Fuzz(func(t *testing.T, text []byte) {
		checkedAppend(t, c, text)
		checkedAppend(t, c, bytes.ReplaceAll(text, []byte("5,"), []byte("6,")))
	})
}

func TestSmallAndRandomTextsAreStored(t *testing.T) {
	c, random := NewCache(nil), make([]byte, 3*maxTextBytes+1)
	_, _ = rand.NewChaCha8([32]byte{}).Read(random)
	for _, text := range [][]byte{bytes.Repeat([]byte("a"), MinTextBytes-1), random} {
		if got := len(checkedAppend(t, c, text)); got <= len(text) {
			t.Errorf("Append of %d bytes: got %d, want the text and block headers", len(text), got)
		}
	}
}

func TestMemoryIsLimitedAndFreed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const limit = 1 << 20
		budget := memory.New(cacheShare*limit, nil)
		c := NewCache(budget)
		for range 2 {
			for i := range 200 {
				c.Append(nil, 0, prices(i, 50, "", ""))
			}
			if got := budget.Used(memory.Shapes) - compressorBytes; got < limit/2 || got > limit {
				t.Errorf("memory of a full cache: got %d, want nearly %d", got, limit)
			}
			budget.Charge(memory.Ingress, budget.Limit())
			budget.Release(memory.Ingress, budget.Limit())
			time.Sleep(2*idleTimeout + time.Second)
			if got := budget.Used(memory.Shapes); got != 0 {
				t.Errorf("memory of an idle cache: got %d, want 0", got)
			}
		}
	})
}

func TestCompressorFitsItsEstimate(t *testing.T) {
	plain, listed := prices(0, 300, "", ""), prices(0, 300, "1,", ",2")
	template := findTemplate(listed)
	masked, _ := template.appendFilled(nil, listed, masks)
	var before, after runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&before)
	z := &compressor{}
	z.compress(plain, idTemplate{})
	z.compress(masked, template)
	runtime.GC()
	runtime.ReadMemStats(&after)
	runtime.KeepAlive(z)
	if got := int64(after.HeapAlloc) - int64(before.HeapAlloc); got > compressorBytes {
		t.Errorf("memory of a compressor: got %d, want at most %d", got, compressorBytes)
	}
}

func BenchmarkAppend(b *testing.B) {
	for name, before := range map[string]string{"one shard": "", "three shards": "1234,5678,"} {
		text, c := prices(1000, 40, before, "@bcdfghjk"), NewCache(nil)
		for _, cached := range []bool{true, false} {
			b.Run(fmt.Sprintf("%s/cached=%t", name, cached), func(b *testing.B) {
				b.SetBytes(int64(len(text)))
				b.ReportAllocs()
				var out []byte
				for scope := Scope(0); b.Loop(); {
					if !cached {
						scope++
					}
					out = c.Append(out[:0], scope, text)
				}
				b.ReportMetric(float64(len(out))/float64(len(text)), "ratio")
			})
		}
	}
}
