package httpapi

import (
	"bytes"
	"encoding/base64"
	"strconv"

	"felix.dev/felix/broker/internal/service"
	"felix.dev/felix/broker/stream"
)

const (
	idField  = "id: "
	eventEnd = "\n\n"

	// These are the approximate sizes of the event for an empty record, in each format.
	textOverhead, jsonOverhead = 40, 136
)

// textShape is the stream.Shape of events whose data is the payload. Every line of a payload gets its own data field, so
// a payload cannot forge a field or an event.
type textShape struct{ tag string }

func (s textShape) Append(dst []byte, f *stream.Frame) ([]byte, error) {
	if f.Records.Count == 0 {
		return appendProgress(dst, f.Base, s.tag), nil
	}
	for r := range f.All() {
		dst = s.appendEvent(dst, &r)
	}
	return dst, nil
}

func (s textShape) appendEvent(dst []byte, r *stream.Record) []byte {
	if isText(r.Payload) && bytes.IndexByte(r.Payload, '\r') < 0 { // SSE clients would convert CR to LF, so it needs base64
		for line := range bytes.SplitSeq(r.Payload, []byte("\n")) {
			dst = append(append(append(dst, "data: "...), line...), '\n')
		}
	} else {
		dst = append(base64.StdEncoding.AppendEncode(append(dst, "event: base64\ndata: "...), r.Payload), '\n')
	}
	return appendID(dst, r.Offset+1, s.tag)
}

func (textShape) EncodedSize(r stream.Record) int {
	return textOverhead + len(r.Payload) + len("data: ")*bytes.Count(r.Payload, []byte("\n"))
}

// jsonShape is the stream.Shape of events whose data is the record as JSON.
type jsonShape struct {
	shard uint32
	tag   string
}

func (s jsonShape) Append(dst []byte, f *stream.Frame) ([]byte, error) {
	if f.Records.Count == 0 {
		return appendProgress(dst, f.Base, s.tag), nil
	}
	for r := range f.All() {
		var err error
		if dst, err = s.appendEvent(dst, &r); err != nil {
			return nil, err
		}
	}
	return dst, nil
}

func (s jsonShape) appendEvent(dst []byte, r *stream.Record) ([]byte, error) {
	dst, err := appendRecord(append(dst, "data: "...), s.shard, r)
	if err != nil {
		return nil, err
	}
	return appendID(dst, r.Offset+1, s.tag), nil
}

func (jsonShape) EncodedSize(r stream.Record) int {
	return jsonOverhead + r.Size() + service.ListedHeadersOverhead(r.Headers)
}

// appendProgress appends an event that only moves the client's position. It has data because Firefox ignores the id of an
// event without data, and a name so that it does not reach onmessage. Released clients parse the data as a JSON object.
func appendProgress(dst []byte, next uint64, tag string) []byte {
	return appendID(append(dst, "event: progress\ndata: {}\n"...), next, tag)
}

// appendID appends the id line that ends an event. The id is last, so shardWriter finds it at a write's end.
func appendID(dst []byte, next uint64, tag string) []byte {
	dst = strconv.AppendUint(append(dst, idField...), next, 10)
	return append(append(dst, tag...), eventEnd...)
}
