package httpapi

import (
	"bytes"
	"context"
	"io"
	"mime"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	"felix.dev/felix/broker/auth"
	"felix.dev/felix/broker/wire"
)

// maxKeyBytes is the longest key that the native protocol can carry.
const maxKeyBytes = 1<<16 - 1

func (h *handler) publish(w http.ResponseWriter, r *http.Request, query url.Values) error {
	if enc := r.Header.Get("Content-Encoding"); enc != "" && !strings.EqualFold(enc, "identity") {
		return newError(wire.CodeInvalidRequest, reasonEncoding, "Content-Encoding %.32q is not supported", enc)
	}
	control := http.NewResponseController(w) // its methods fail only on a closed connection
	_ = control.SetReadDeadline(time.Now().Add(transferTimeout))
	_ = control.SetWriteDeadline(time.Now().Add(2 * transferTimeout))
	mediaType, _, _ := mime.ParseMediaType(r.Header.Get("Content-Type")) // any other type is one record
	var interrupt sync.Once
	defer interrupt.Do(func() {}) // control must not be used after the handler returns
	upload := &Upload{
		Body: r.Body, Length: r.ContentLength, Lines: mediaType == "application/x-ndjson",
		Interrupt: func() { interrupt.Do(func() { _ = control.SetReadDeadline(time.Now()) }) },
	}
	if query.Has("key") {
		upload.Key = []byte(query.Get("key"))
	}
	if len(upload.Key) > maxKeyBytes {
		return invalid("the key exceeds the limit of %d bytes", maxKeyBytes)
	}
	ctx, abort := context.WithCancel(r.Context())
	defer abort()
	session, err := h.open(ctx, abort, r, auth.StreamPublish)
	if err != nil {
		return err
	}
	defer session.Close()
	receipt, err := session.Publish(upload)
	if err == nil {
		writeJSON(w, http.StatusOK, receipt)
	}
	return err
}

// Size returns the most bytes that Records will read. It reads up to peek bytes of a body of unknown length.
func (u *Upload) Size(peek, limit int) (int, error) {
	switch {
	case u.Length > int64(limit):
		return 0, tooLarge(limit)
	case u.Length >= 0:
		return int(u.Length), nil
	}
	head, err := u.read(peek)
	u.Body = io.MultiReader(bytes.NewReader(head), u.Body)
	if len(head) < peek {
		return len(head), err
	}
	return limit, err
}

// Records reads a body of at most limit bytes.
func (u *Upload) Records(limit int) (wire.Records, error) {
	body, err := u.read(limit + 1)
	switch {
	case err != nil:
		return wire.Records{}, err
	case len(body) > limit:
		return wire.Records{}, tooLarge(limit)
	case u.Lines:
		return splitLines(body)
	}
	return wire.RecordsOf(body), nil
}

func (u *Upload) read(most int) ([]byte, error) {
	b, err := io.ReadAll(io.LimitReader(u.Body, int64(most)))
	if err != nil {
		return nil, invalid("the body is incomplete or arrived too slowly; nothing was written")
	}
	return b, nil
}

func tooLarge(limit int) error {
	return newError(wire.CodeInvalidRequest, ReasonTooLarge, "the body exceeds the limit of %d bytes; nothing was written", limit)
}

// splitLines returns one record for each line that is not empty.
func splitLines(body []byte) (wire.Records, error) {
	if bytes.HasPrefix(body, []byte("\xff\xfe")) || bytes.HasPrefix(body, []byte("\xfe\xff")) {
		return wire.Records{}, newError(wire.CodeInvalidRequest, reasonEncoding, "the body is UTF-16, but application/x-ndjson must be UTF-8")
	}
	records := wire.Records{Bytes: make([]byte, 0, len(body)+len(body)/8)}
	for line := range bytes.Lines(bytes.TrimPrefix(body, []byte("\ufeff"))) {
		if line = bytes.TrimSuffix(bytes.TrimSuffix(line, []byte("\n")), []byte("\r")); len(line) > 0 {
			records.Bytes = wire.AppendRecord(records.Bytes, line)
			records.Count++
		}
	}
	return records, nil
}
