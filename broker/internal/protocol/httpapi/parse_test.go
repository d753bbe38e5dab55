package httpapi

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"

	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/ssetest"
)

// Any name and value survives percent-encoding, and any list is either rejected or valid.
func FuzzRecordHeaders(f *testing.F) {
	f.Add("Trace-ID", []byte("a=b, +%\x00\xff "))
	f.Add(" a=1,, b = %zz", []byte{})
	f.Fuzz(func(t *testing.T, name string, value []byte) {
		if h, err := parseRecordHeaders([]string{name, string(value)}); err == nil {
			testkit.Must(t, h.Check())
		}
		escape := func(s string) string { return strings.ReplaceAll(url.QueryEscape(s), "+", "%20") }
		item, want := escape(name)+"="+escape(string(value)), wire.Headers(nil).Append(name, value).Append("z", nil).Append(name, value)
		got, err := parseRecordHeaders([]string{item + " , z=", item})
		if (err == nil) != (want.Check() == nil) || err == nil && !bytes.Equal(got, want) {
			t.Fatalf("%s: got %q, %v", item, got, err)
		}
	})
}

// A precondition is never ignored.
func FuzzCondition(f *testing.F) {
	for _, text := range []string{"", "*", `"42"`, `W/"42"`, "42", `"1", "2"`, "-1"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if c, err := parseCondition(http.Header{"If-Match": {text}}); err == nil && (c.Version == nil || !strings.Contains(text, fmt.Sprint(*c.Version))) {
			t.Errorf("If-Match %q: got %+v", text, c)
		}
		if c, err := parseCondition(http.Header{"If-None-Match": {text}}); (err == nil) != (text == "*") || err == nil && c.Version != nil {
			t.Errorf("If-None-Match %q: got %+v, %v", text, c, err)
		}
	})
}

// Only the event after a snapshot advances the id, wherever egress splits the bytes.
func FuzzWatchEvents(f *testing.F) {
	for _, step := range []uint16{0, 7, 65535} {
		f.Add("k\nid: 1\n\n", []byte("a 9\n\nevent: end"), uint64(0), step, uint8(0))
		f.Add("", []byte("\xff"), uint64(1<<63), step, uint8(2))
	}
	f.Fuzz(func(t *testing.T, key string, value []byte, deadline uint64, step uint16, last uint8) {
		key = strings.ToValidUTF8(key[:min(len(key), 1000)], "?")
		shape := changeShape{uint32(last), testTag, wire.CacheFilter{Prefix: key, Exact: true}}
		entries := []wire.CacheEvent{{Key: key, Value: value, Offset: 3, ExpiresAtMillis: deadline}}
		changes, err := shape.Append(nil, &stream.Frame{Base: 98, Records: wire.RecordsOf(
			wire.AppendCacheChange(nil, wire.CacheChange{Key: []byte(key + "other")}),
			wire.AppendCacheChange(nil, wire.CacheChange{Key: []byte(key), Value: value, ExpiresAtMillis: deadline}),
		)})
		testkit.Must(t, err)
		w, out := testWriter(t, int(last)+1)
		shard := &shardWriter{out: w, index: int(last)}
		for i, encoded := range [][]byte{
			shape.encodePage(&wire.CachePage{Entries: entries, Offset: 98, Next: &wire.CacheCursor{}}), shape.encodePage(&wire.CachePage{Offset: 98}), changes,
		} {
			for part := range slices.Chunk(encoded, int(step)+1) {
				_, err := shard.Write(part)
				testkit.Must(t, err)
			}
			e, err := ssetest.NewReader(out).Next()
			testkit.Must(t, err)
			var c change
			if testkit.Must(t, json.Unmarshal([]byte(e.Data), &c)); c.Value != nil {
				c.ValueBase64 = []byte(*c.Value)
			}
			if w.cursor[last].Offset != []uint64{7, 98, 100}[i] || (e.ID == "") != (i == 0) || i != 1 && (c.Key != key || !bytes.Equal(c.ValueBase64, value)) {
				t.Fatalf("write %d: got %+v with cursor %v", i, e, w.cursor)
			}
		}
	})
}

// Every encoding of a key selects that key, and a query that names a key never selects every record.
func FuzzKeyFilter(f *testing.F) {
	f.Add("key=ann&key_prefix=a%2F&key_base64=_w", []byte("\xfb\xff\xfe"))
	f.Add("key=&key_prefix_base64=+/8==", []byte{})
	f.Add("key_base64=%25", bytes.Repeat([]byte("k"), wire.MaxFilterPrefix+1))
	f.Fuzz(func(t *testing.T, raw string, key []byte) {
		query, _ := url.ParseQuery(raw) // returns the well-formed parameters even with an error
		if keys, err := parseKeyFilter(query); err != nil {
			if retryable(err) {
				t.Errorf("%q: the error is retryable: %v", raw, err)
			}
		} else if keys.Validate() != nil || keys.IsZero() == slices.ContainsFunc(keyParams, query.Has) {
			t.Errorf("%q: got %v", raw, keys)
		}
		padded := base64.StdEncoding.EncodeToString(key)
		for name, terms := range map[string][2][][]byte{"key": {{key}, nil}, "key_prefix": {nil, {key}}} {
			want, wantErr := wire.NewKeyFilter(terms[0], terms[1])
			for _, query := range []url.Values{
				{name: {string(key)}},
				{name + "_base64": {padded}},
				{name + "_base64": {strings.ReplaceAll(padded, "+", " ")}},
				{name + "_base64": {base64.RawURLEncoding.EncodeToString(key)}},
			} {
				if got, err := parseKeyFilter(query); (err == nil) != (wantErr == nil) || err == nil && !got.Equal(want) {
					t.Errorf("%q: got %v, %v; want %v, %v", query, got, err, want, wantErr)
				}
			}
		}
	})
}
