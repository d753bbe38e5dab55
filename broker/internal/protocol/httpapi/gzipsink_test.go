package httpapi

import (
	"net/http"
	"testing"
)

func TestAcceptsGzip(t *testing.T) {
	for value, want := range map[string]bool{
		"": false, "identity": false, "br, zstd": false, "*": false, "gzip;q=0": false, "gzip; q=0.000, br": false, "gzip;q=x": false,
		"gzip": true, "gzip, deflate, br, zstd": true, "br;q=1.0, GZIP ; Q=0.5": true,
	} {
		if got := acceptsGzip(http.Header{"Accept-Encoding": {value}}); got != want {
			t.Errorf("acceptsGzip(%q): got %t, want %t", value, got, want)
		}
	}
}
