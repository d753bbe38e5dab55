package peer

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"io"
)

// Attached is a request or response whose Data follows the JSON of Value without being encoded. Pass a pointer to it.
// Its receiver must support format version 8.
type Attached struct {
	Value any
	Data  []byte
}

type attachmentKey struct{}

// Attachment returns the Data of the request that a CallHandler serves, or nil if there is none.
func Attachment(ctx context.Context) []byte {
	data, _ := ctx.Value(attachmentKey{}).([]byte)
	return data
}

// marshalBody returns the two parts of a body. A zero byte separates them, because JSON cannot contain one.
func marshalBody(v any) (head, attachment []byte, err error) {
	if a, ok := v.(*Attached); ok {
		v, attachment = a.Value, a.Data
	}
	if head, err = json.Marshal(v); len(attachment) > 0 {
		head = append(head, 0)
	}
	return head, attachment, err
}

func splitBody(body []byte) (text, attachment []byte) {
	text, attachment, _ = bytes.Cut(body, []byte{0})
	return text, attachment
}

// writeFrame writes an encoded frame, which it extends by an attachment.
func writeFrame(w io.Writer, frame, attachment []byte) error {
	binary.BigEndian.PutUint32(frame, uint32(len(frame)-4+len(attachment)))
	_, err := w.Write(frame)
	if err == nil && len(attachment) > 0 {
		_, err = w.Write(attachment)
	}
	return err
}
