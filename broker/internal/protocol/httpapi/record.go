package httpapi

import (
	"encoding/json"
	"io"
	"time"
	"unicode/utf8"

	"felix.dev/felix/broker/internal/service"
	"felix.dev/felix/broker/stream"
)

// record is the JSON form of a record. The key, the payload and each header value are either text or base64.
type record struct {
	Shard         uint32    `json:"shard"`
	Offset        uint64    `json:"offset"`
	Time          time.Time `json:"time,omitzero"`
	Key           *string   `json:"key,omitempty"`
	KeyBase64     []byte    `json:"key_base64,omitempty"`
	Headers       []header  `json:"headers,omitempty"`
	Payload       *string   `json:"payload,omitempty"`
	PayloadBase64 []byte    `json:"payload_base64,omitempty"`
	// Null marks an empty payload that was published as null. ProducerTime is in Unix milliseconds.
	Null         bool   `json:"null,omitempty"`
	ProducerTime *int64 `json:"producer_time_ms,omitempty"`
}

type header struct {
	Name        string  `json:"name"`
	Value       *string `json:"value,omitempty"`
	ValueBase64 []byte  `json:"value_base64,omitempty"`
	Null        bool    `json:"null,omitempty"`
}

func recordOf(shard uint32, r *stream.Record) *record {
	out := &record{Shard: shard, Offset: r.Offset, Null: r.Null, ProducerTime: r.Fields().ProducerTime}
	out.Payload, out.PayloadBase64 = textOrBinary(r.Payload)
	if r.TimeMicros != 0 {
		out.Time = time.UnixMicro(r.TimeMicros).UTC()
	}
	if r.Keyed {
		out.Key, out.KeyBase64 = textOrBinary(r.Key)
	}
	for name, value := range service.ListedHeaders(r.Headers, r.NullHeaders) {
		h := header{Name: string(name), Null: value == nil}
		h.Value, h.ValueBase64 = textOrBinary(value)
		out.Headers = append(out.Headers, h)
	}
	return out
}

func textOrBinary(b []byte) (text *string, binary []byte) {
	if isText(b) {
		return new(string(b)), nil
	}
	return nil, b
}

// isText reports whether b is UTF-8 without control characters other than tabs and line breaks. Escape sequences would
// otherwise reach the terminal of a user of curl.
func isText(b []byte) bool {
	for b = b[plainPrefix(b):]; len(b) > 0; b = b[plainPrefix(b):] {
		r, size := utf8.DecodeRune(b)
		if r == utf8.RuneError && size == 1 || r < ' ' && r != '\t' && r != '\n' && r != '\r' || 0x7f <= r && r <= 0x9f {
			return false
		}
		b = b[size:]
	}
	return true
}

func newEncoder(w io.Writer) *json.Encoder {
	encoder := json.NewEncoder(w)
	encoder.SetEscapeHTML(false)
	return encoder
}
