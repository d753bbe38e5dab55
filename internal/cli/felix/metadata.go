package felix

import (
	"strings"
	"time"
	"unicode/utf8"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/text/flagparse"
)

// recordTimeLayout is RFC 3339 with a fixed width, so that times sort as text.
const recordTimeLayout = "2006-01-02T15:04:05.000000Z07:00"

// jsonMetadata is the metadata in a line of `felix sub -o json`.
type jsonMetadata struct {
	Time         string            `json:"time,omitempty"`
	Publisher    string            `json:"publisher,omitempty"`
	Key          *string           `json:"key,omitempty"`
	KeyBase64    []byte            `json:"key_base64,omitempty"`
	Headers      map[string]string `json:"headers,omitempty"`
	Null         bool              `json:"null,omitempty"`
	ProducerTime *int64            `json:"producer_time_ms,omitempty"`
	// HeadersBase64 lists all headers. It is set only if a name repeats, or a value is null or not UTF-8.
	HeadersBase64 []jsonHeader `json:"headers_base64,omitempty"`
}

type jsonHeader struct {
	Name  string `json:"name"`
	Value []byte `json:"value"`
}

func newJSONMetadata(m *client.Metadata) (out jsonMetadata) {
	if m == nil {
		return out
	}
	out.Publisher, out.Null = m.Publisher, m.Null
	if !m.ProducerTime.IsZero() {
		out.ProducerTime = new(m.ProducerTime.UnixMilli())
	}
	if !m.Time.IsZero() {
		out.Time = m.Time.UTC().Format(recordTimeLayout)
	}
	if m.Keyed && utf8.Valid(m.Key) {
		out.Key = new(string(m.Key))
	} else {
		out.KeyBase64 = m.Key
	}
	if len(m.Headers) == 0 {
		return out
	}
	out.Headers = make(map[string]string, len(m.Headers))
	for _, h := range m.Headers {
		if h.Value != nil && utf8.Valid(h.Value) {
			out.Headers[h.Name] = string(h.Value)
		}
	}
	if len(out.Headers) < len(m.Headers) {
		for _, h := range m.Headers {
			out.HeadersBase64 = append(out.HeadersBase64, jsonHeader(h))
		}
	}
	return out
}

func parseHeaders(values []string) ([]client.Header, error) {
	headers := make([]client.Header, len(values))
	var encoded wire.Headers
	for i, text := range values {
		name, value, ok := strings.Cut(text, "=")
		if curlName, curlValue, isCurl := strings.Cut(text, ": "); isCurl && len(curlName) < len(name) {
			name, value, ok = curlName, curlValue, true
		}
		if !ok {
			return nil, usagef("--header %q: expected NAME=VALUE", text)
		}
		headers[i] = client.Header{Name: name, Value: []byte(value)}
		encoded = encoded.Append(name, headers[i].Value)
	}
	if err := encoded.Check(); err != nil {
		return nil, usagef("--header: %w", err)
	}
	return headers, nil
}

func parseSince(text string, now time.Time) (time.Time, error) {
	t, err := flagparse.Time(text, now)
	if err != nil {
		return t, usagef("--since %q: %w", text, err)
	}
	return t, nil
}
