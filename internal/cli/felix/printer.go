package felix

import (
	"encoding/json"
	"io"
	"unicode/utf8"

	"felix.dev/felix/client"
)

// printer writes records in one output format.
type printer interface {
	print(w io.Writer, shard uint32, e client.Event) error
}

func newPrinter(output string) printer {
	switch output {
	case "json":
		return jsonPrinter{}
	case "raw":
		return rawPrinter{}
	}
	return textPrinter{}
}

type textPrinter struct{}

var newline = []byte{'\n'}

func (textPrinter) print(w io.Writer, _ uint32, e client.Event) error {
	if _, err := w.Write(e.Payload); err != nil {
		return err
	}
	_, err := w.Write(newline)
	return err
}

type rawPrinter struct{}

func (rawPrinter) print(w io.Writer, _ uint32, e client.Event) error {
	_, err := w.Write(e.Payload)
	return err
}

// jsonRecord is a line of `felix sub -o json`. At most one of the payload fields is set.
type jsonRecord struct {
	Offset  *uint64 `json:"offset,omitempty"`
	Shard   uint32  `json:"shard"`
	Gap     uint64  `json:"gap,omitempty"`
	Skipped uint64  `json:"skipped,omitempty"`
	Payload *string `json:"payload,omitempty"`
	Base64  []byte  `json:"payload_base64,omitempty"`

	jsonMetadata

	Failback *jsonFailback `json:"failback,omitempty"`
}

type jsonPrinter struct{}

func newJSONRecord(shard uint32, e client.Event) jsonRecord {
	r := jsonRecord{Shard: shard, Gap: e.Gap, Skipped: e.Skipped, jsonMetadata: newJSONMetadata(e.Metadata)}
	if e.HasOffset {
		r.Offset = &e.Offset
	}
	if utf8.Valid(e.Payload) {
		text := string(e.Payload)
		r.Payload = &text
	} else {
		r.Base64 = e.Payload
	}
	return r
}

func (jsonPrinter) print(w io.Writer, shard uint32, e client.Event) error {
	return newJSONRecord(shard, e).write(w)
}

func (r jsonRecord) write(w io.Writer) error {
	encoder := json.NewEncoder(w)
	encoder.SetEscapeHTML(false)
	return encoder.Encode(r)
}
