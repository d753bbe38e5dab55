package objstore

import (
	"bufio"
	"bytes"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"
)

// Limits on a response that is not an object. A page of 1,000 of the longest keys, URL-encoded, has less than 4 MiB.
const (
	maxDocumentBytes = 16 << 20
	documentTimeout  = time.Minute
)

// checkedTransport turns an invalid S3 response into a transport error, which is retried. The library alone takes any XML
// with status 200 for the last page of a listing, and any status 404 for a missing object.
type checkedTransport struct{ next http.RoundTripper }

// RoundTrip implements http.RoundTripper.
func (t checkedTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	res, err := t.next.RoundTrip(r)
	if err != nil || isDownload(r) && res.StatusCode/100 == 2 && !isWebPage(res) {
		return res, err
	}
	source := res.Body
	defer source.Close()
	defer time.AfterFunc(documentTimeout, func() { source.Close() }).Stop()
	body, err := io.ReadAll(http.MaxBytesReader(nil, source, maxDocumentBytes))
	if err == nil {
		err = checkResponse(r, res, body)
	}
	if err != nil {
		return nil, fmt.Errorf("invalid S3 response with status %d: %w", res.StatusCode, err)
	}
	res.Body = io.NopCloser(bytes.NewReader(body))
	return res, nil
}

func isDownload(r *http.Request) bool { return r.Method == http.MethodGet && r.URL.RawQuery == "" }

// isWebPage reports whether a download's type and body are both HTML. A copy tool can give an object any type, and a range
// can begin inside a record. The body stays readable.
func isWebPage(res *http.Response) bool {
	const html, sniffBytes = "text/html", 512
	if res.StatusCode == http.StatusPartialContent || !strings.HasPrefix(res.Header.Get("Content-Type"), html) {
		return false
	}
	body := bufio.NewReader(res.Body)
	res.Body = struct {
		io.Reader
		io.Closer
	}{body, res.Body}
	start, _ := body.Peek(sniffBytes) // the download detects a short body
	return strings.HasPrefix(http.DetectContentType(start), html)
}

// documentError is a failure in an S3 document with a successful status. It shows that the endpoint is an S3 server.
type documentError struct{ error }

// document has the fields of an S3 error or listing page that show whether it is complete.
type document struct {
	XMLName       xml.Name
	Code, Message string

	Error                 *struct{}
	IsTruncated           *bool
	NextContinuationToken string
	KeyCount              int
	CommonPrefixes        []struct{}
	Contents              []struct {
		Key          string
		Size         *int64
		LastModified time.Time
	}
}

// checkResponse returns an error if the status reports a success or a missing object, and the body does not confirm it.
func checkResponse(r *http.Request, res *http.Response, body []byte) error {
	var doc document
	err := xml.Unmarshal(body, &doc)
	isError := doc.XMLName.Local == "Error"
	switch query := r.URL.Query(); {
	case res.StatusCode == http.StatusNotFound && (err != nil || !isError):
		return fmt.Errorf("got %.100q instead of an error document; check the S3 endpoint", body)
	case res.StatusCode/100 != 2:
		return nil
	case isError:
		return documentError{fmt.Errorf("%.100s: %.500s", doc.Code, doc.Message)}
	case isDownload(r), strings.EqualFold(doc.XMLName.Local, "html"):
		return errors.New("got a web page; check the S3 endpoint")
	case r.Method != http.MethodGet && (len(bytes.TrimSpace(body)) == 0 || res.Header.Get("ETag") != ""):
		return nil
	case err == nil && query.Has("list-type"):
		err = doc.checkPage(query.Get("continuation-token"))
	}
	if err != nil && doc.XMLName.Local == "ListBucketResult" {
		return documentError{err}
	}
	return err
}

// checkPage validates the listing page that was requested with a continuation token.
func (d *document) checkPage(token string) error {
	switch entries := len(d.Contents) + len(d.CommonPrefixes); {
	case d.IsTruncated == nil, d.Error != nil:
		return errors.New("the listing is incomplete")
	case *d.IsTruncated && (d.NextContinuationToken == "" || d.NextContinuationToken == token):
		return errors.New("the listing is truncated and has no new continuation token")
	case entries < d.KeyCount:
		return fmt.Errorf("the listing has %d of %d entries", entries, d.KeyCount)
	}
	for _, o := range d.Contents {
		if o.Key == "" || o.Size == nil || *o.Size > 0 && o.LastModified.IsZero() { // a folder marker needs no time
			return fmt.Errorf("the listing's entry %.200q lacks its key, size or time", o.Key)
		}
	}
	return nil
}
