package objstore

import (
	"bytes"
	"net/http"
	"net/http/httptest"
	"testing"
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
