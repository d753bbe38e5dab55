package kubewatch

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"k8s.io/client-go/rest"

	"felix.dev/felix/internal/testkit"
)

const streamWatch = "/apis/felix.dev/v1alpha1/felixstreams?watch=true"

var discard = slog.New(slog.DiscardHandler)

func get(t *testing.T, c *http.Client, url string) (string, error) {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url, nil)
	testkit.Must(t, err)
	response, err := c.Do(request)
	if err != nil {
		return "", err
	}
	defer func() { testkit.Must(t, response.Body.Close()) }()
	body, err := io.ReadAll(response.Body)
	return string(body), err
}

func TestOnlyWatchesOfStreamsAndCachesUseHTTP1(t *testing.T) {
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, r.ProtoMajor, " ", r.Header.Get("Authorization") == "Bearer secret")
	}))
	server.EnableHTTP2 = true
	server.StartTLS()
	defer server.Close()
	c, err := NewClient(&rest.Config{Host: server.URL, BearerToken: "secret", TLSClientConfig: rest.TLSClientConfig{Insecure: true}}, discard)
	testkit.Must(t, err)
	for path, major := range map[string]int{
		streamWatch: 1,
		"/apis/felix.dev/v1alpha1/namespaces/shop/felixcaches?watch=true": 1,
		"/apis/felix.dev/v1alpha1/felixstreams":                           2,
		"/apis/felix.dev/v1alpha1/felixbrokers?watch=true":                2,
	} {
		got, err := get(t, c, server.URL+path)
		if want := fmt.Sprint(major, " true"); err != nil || got != want {
			t.Errorf("HTTP version and authentication of GET %s: got %q and error %v, want %q", path, got, err, want)
		}
	}
}

type transportFunc func(*http.Request) (*http.Response, error)

func (f transportFunc) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

func TestSilentWatchEndsAsIfTheServerHadEndedIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		bookmarksThenSilence := func(r *http.Request) (*http.Response, error) {
			body, events := io.Pipe()
			go func() {
				for range 3 {
					time.Sleep(time.Minute)
					fmt.Fprint(events, "b")
				}
				<-r.Context().Done()
				events.CloseWithError(r.Context().Err())
			}()
			return &http.Response{StatusCode: http.StatusOK, Body: body}, nil
		}
		var logged strings.Builder
		watches := router{dedicated: transportFunc(bookmarksThenSilence), log: slog.New(slog.NewTextHandler(&logged, nil))}
		began := time.Now()
		got, err := get(t, &http.Client{Transport: watches}, "https://api"+streamWatch)
		if took, want := time.Since(began), 3*time.Minute+silenceTimeout; got != "bbb" || err != nil || took != want {
			t.Errorf("watch: got %q and error %v after %v, want three bookmarks and no error after %v", got, err, took, want)
		}
		if got, want := logged.String(), "resource=felixstreams"; !strings.Contains(got, want) {
			t.Errorf("log: got %q, want %q in it", got, want)
		}
	})
}

func TestWatchWithoutAResponseFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		silence := func(r *http.Request) (*http.Response, error) {
			<-r.Context().Done()
			return nil, context.Cause(r.Context())
		}
		_, err := get(t, &http.Client{Transport: router{dedicated: transportFunc(silence), log: discard}}, "https://api"+streamWatch)
		if !errors.Is(err, errSilent) {
			t.Errorf("watch: got error %v, want %v", err, errSilent)
		}
	})
}
