package objstore

import (
	"bytes"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"

	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/s3server"
)

func FuzzListingPage(f *testing.F) {
	r, res := httptest.NewRequest(http.MethodGet, "/?list-type=2&continuation-token=a", nil), &http.Response{StatusCode: http.StatusOK}
	const last, more = "<IsTruncated>false</IsTruncated>", "<IsTruncated>true</IsTruncated>"
	for _, c := range []struct {
		content string
		valid   bool
	}{
		{last, true},
		{last + "<KeyCount>1</KeyCount><CommonPrefixes/>", true},
		{more + "<NextContinuationToken>b</NextContinuationToken>", true},
		{more + "<NextContinuationToken>a</NextContinuationToken>", false},
		{more, false},
		{"", false},
		{last + "<Error/>", false},
		{last + "<KeyCount>1</KeyCount>", false},
		{last + "<Contents><Key>k</Key><Size>1</Size></Contents>", false},
	} {
		page := []byte("<ListBucketResult>" + c.content + "</ListBucketResult>")
		if err := checkResponse(r, res, page); (err == nil) != c.valid {
			f.Errorf("check %s: got %v, want valid: %t", page, err, c.valid)
		}
		f.Add(page)
	}
	f.Fuzz(func(t *testing.T, page []byte) {
		if checkResponse(r, res, page) == nil && !bytes.Contains(page, []byte("IsTruncated")) {
			t.Errorf("check %q: got no error, want one for the missing IsTruncated", page)
		}
	})
}

// htmlTransport responds with status 200, the type text/html and the body that it returns.
type htmlTransport func() string

func (f htmlTransport) RoundTrip(*http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	w.Header().Set("Content-Type", "text/html")
	w.Body.WriteString(f())
	return w.Result(), nil
}

func TestDownloadWithHTMLType(t *testing.T) {
	for body, valid := range map[string]bool{`{"id":"<html>"}`: true, "\x00\x01": true, "\n<!DOCTYPE html><p>Sign in": false} {
		var got []byte
		res, err := checkedTransport{htmlTransport(func() string { return body })}.RoundTrip(httptest.NewRequest(http.MethodGet, "/key", nil))
		if err == nil {
			got, err = io.ReadAll(res.Body)
			testkit.Must(t, res.Body.Close())
		}
		if (err == nil) != valid || valid && string(got) != body {
			t.Errorf("download %q: got %q, %v, want valid: %t", body, got, err, valid)
		}
	}
}

func TestFirstRequestOutlastsErrorDocuments(t *testing.T) {
	s3server.Setenv(t, "http://127.0.0.1")
	testkit.Simulate(t, func(t *testing.T) {
		requests := 0
		store, err := Open("s3://bucket", S3Options{Region: "us-east-1", Transport: htmlTransport(func() string {
			if requests++; requests <= 2*briefAttempts {
				return "<Error><Code>InternalError</Code></Error>"
			}
			return ""
		})})
		testkit.Must(t, err)
		testkit.Must(t, store.Put(t.Context(), "key", nil))
	})
}
