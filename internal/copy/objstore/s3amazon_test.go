package objstore

import (
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/minio/minio-go/v7/pkg/signer"

	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/s3server"
)

// handlerTransport serves every request in this process. It dials nothing.
type handlerTransport http.HandlerFunc

func (h handlerTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	h(w, r)
	return w.Result(), nil
}

func TestAmazonHosts(t *testing.T) {
	s3server.Setenv(t, "")
	const domain = ".amazonaws.com"
	for _, c := range []struct{ endpoint, bucket, region, want string }{
		{"s3.eu-west-1", "bkt", "eu-west-1", "bkt.s3.eu-west-1"},
		{"s3.eu-west-1", "b.k.t", "eu-west-1", "s3.eu-west-1"},
		{"s3.xx-future-9", "bkt", "xx-future-9", "bkt.s3.xx-future-9"},
		{"s3.dualstack.xx-future-9", "bkt", "xx-future-9", "bkt.s3.dualstack.xx-future-9"},
		{"s3-fips.us-east-1", "bkt", "us-east-1", "bkt.s3-fips.us-east-1"},
		{"s3-eu-west-1", "bkt", "eu-south-2", "bkt.s3-eu-west-1 bkt.s3.eu-south-2"},
		{"s3", "bkt", "xx-future-9", "bkt.s3.dualstack.us-east-1 bkt.s3.dualstack.xx-future-9"},
	} {
		synctest.Test(t, func(t *testing.T) { // the clock stands still, so equal requests have equal signatures
			var got []string
			serve := func(w http.ResponseWriter, r *http.Request) {
				got = append(got, strings.TrimSuffix(r.URL.Host, domain))
				signed := signer.SignV4(*r.Clone(r.Context()), s3server.AccessKey, s3server.SecretKey, "", c.region)
				if r.Host != r.URL.Host || r.Header.Get("Authorization") != signed.Header.Get("Authorization") {
					w.Header().Set("X-Amz-Bucket-Region", c.region)
					w.WriteHeader(http.StatusMovedPermanently)
				}
			}
			store, err := Open("s3://"+c.bucket, S3Options{Endpoint: "https://" + c.endpoint + domain, Transport: handlerTransport(serve)})
			testkit.Must(t, err)
			if err := store.Put(t.Context(), "a/b c+d", []byte("data")); err != nil || !slices.Equal(got, strings.Fields(c.want)) {
				t.Errorf("write through %s: got the hosts %v and error %v, want %s", c.endpoint, got, err, c.want)
			}
		})
	}
}
