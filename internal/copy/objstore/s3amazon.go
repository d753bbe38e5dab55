package objstore

import (
	"net/http"
	"net/url"
	"regexp"
	"strings"

	"github.com/minio/minio-go/v7/pkg/s3utils"
	"github.com/minio/minio-go/v7/pkg/signer"
)

const (
	amazonRegionPattern = `([a-z]{2}(?:-[a-z]+)+-\d+)`
	// fallbackHost is where the library sends the requests for a region that it does not know.
	fallbackHost = "s3.dualstack.us-east-1.amazonaws.com"
)

var (
	regionalHost   = regexp.MustCompile(`^s3[.-](?:dualstack\.)?` + amazonRegionPattern + `\.amazonaws\.com(?:\.cn)?$`)
	signatureScope = regexp.MustCompile(`/` + amazonRegionPattern + `/s3/aws4_request`)
)

// findRegion returns the region that a pattern captures in text, or "" if the pattern does not match.
func findRegion(pattern *regexp.Regexp, text string) string {
	if m := pattern.FindStringSubmatch(text); m != nil {
		return m[1]
	}
	return ""
}

// hostFor returns the host for a request that is signed for region, in place of the host that the library selected.
func hostFor(endpoint *url.URL, region, selected string) string {
	configured := findRegion(regionalHost, endpoint.Hostname())
	switch {
	case region == "":
	case configured == region:
		return strings.TrimSuffix(endpoint.Host, ":443")
	case configured != "": // Amazon redirected to the bucket's region, which may lack the older form s3-REGION
		return strings.NewReplacer("s3-", "s3.", configured, region).Replace(endpoint.Hostname())
	case selected == fallbackHost:
		return "s3.dualstack." + region + ".amazonaws.com"
	}
	return selected
}

// amazonTransport corrects a request's host and signs the request again. The library replaces Amazon endpoints with hosts
// from its own table of regions, and has no option to prevent that.
type amazonTransport struct{ *bucket }

// RoundTrip implements http.RoundTripper.
func (t amazonTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	var prefix string
	if s3utils.IsVirtualHostSupported(*t.endpoint, t.name) {
		prefix = t.name + "."
	}
	region := findRegion(signatureScope, r.Header.Get("Authorization"))
	host := prefix + hostFor(t.endpoint, region, strings.TrimPrefix(r.URL.Host, prefix))
	if host == r.URL.Host {
		return t.transport.RoundTrip(r)
	}
	keys, err := t.creds.GetWithContext(nil)
	if err != nil {
		return nil, err
	}
	r = r.Clone(r.Context())
	r.Host, r.URL.Host = host, host
	return t.transport.RoundTrip(signer.SignV4(*r, keys.AccessKeyID, keys.SecretAccessKey, keys.SessionToken, region))
}
