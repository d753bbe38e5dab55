package backup

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/iotest"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/copy/objstore"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/s3server"
	"felix.dev/felix/internal/testkit/simcluster"
)

// s3Fault is a way in which a request fails. Its zero value is a request that succeeds.
type s3Fault struct {
	name  string
	fatal bool // whether the command may fail

	status  int // if set, the bucket does not receive the request, and the response has this status and body
	body    string
	lost    bool                     // the bucket receives the request, but no response arrives
	rest    func() io.ReadCloser     // replaces the response's body from a random position
	listing func(page string) string // changes a page of a listing
}

func endEarly(page string) string { return strings.Replace(page, ">true<", ">false<", 1) }

func s3Faults() []s3Fault {
	document := func(code string) string { return "<Error><Code>" + code + "</Code></Error>" }
	replace := func(pattern, with string) func(string) string {
		re := regexp.MustCompile(pattern)
		return func(page string) string { return re.ReplaceAllString(page, with) }
	}
	const webPage = "<html><body>Maintenance</body></html>"
	return []s3Fault{
		{name: "503", status: 503, body: document("SlowDown")},
		{name: "499", status: 499},
		{name: "520", status: 520, body: webPage},
		{name: "throttling", status: 400, body: document("Throttling")},
		{name: "expired credentials", status: 400, body: document("ExpiredToken")},
		{name: "200 with an error", status: 200, body: document("InternalError")},
		{name: "200 from a proxy", status: 200, body: webPage},
		{name: "404 from a proxy", status: 404, body: webPage},
		{name: "lost response", lost: true},
		{name: "reset in the body", rest: func() io.ReadCloser { return io.NopCloser(iotest.ErrReader(syscall.ECONNRESET)) }},
		{name: "short body", rest: func() io.ReadCloser { return http.NoBody }},
		{name: "stalled body", rest: func() io.ReadCloser { r, _ := io.Pipe(); return r }},
		{name: "no IsTruncated", listing: replace(`<IsTruncated>.*</IsTruncated>`, "")},
		{name: "no continuation token", listing: replace(`<NextContinuationToken>.*</NextContinuationToken>`, "")},
		{name: "no sizes", listing: replace(`<Size>\d+</Size>`, "")},
		{name: "repeated entries", listing: replace(`<Contents>.*</Contents>`, "$0$0")},
		{name: "omitted entries", fatal: true, listing: replace(`<Contents>.*</Contents>`, "")},
		{name: "early last page", fatal: true, listing: endEarly},
		{name: "empty 200", fatal: true, status: 200},
		{name: "false NoSuchKey", fatal: true, status: 404, body: document("NoSuchKey")},
		{name: "403", fatal: true, status: 403, body: document("AccessDenied")},
	}
}

// faultyBucket is a transport to a mock in this process. It fails one request.
type faultyBucket struct {
	mu        sync.Mutex
	mock      *s3server.Mock
	rng       *rand.Rand
	fault     s3Fault
	remaining int      // requests up to and including the one that fails
	requests  []string // methods and URLs
}

func (b *faultyBucket) reset(mock *s3server.Mock, fault s3Fault, request int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.mock, b.fault, b.remaining, b.requests = mock, fault, request+1, nil
}

func (b *faultyBucket) RoundTrip(r *http.Request) (*http.Response, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.requests = append(b.requests, r.Method+" "+r.URL.RequestURI())
	var f s3Fault
	if b.remaining--; b.remaining == 0 {
		f = b.fault
	}
	w := httptest.NewRecorder()
	if f.status == 0 {
		r = r.Clone(r.Context())
		r.Body = cmp.Or[io.ReadCloser](r.Body, http.NoBody)
		b.mock.ServeHTTP(w, r)
	} else {
		w.Header().Set("Content-Length", strconv.Itoa(len(f.body)))
		w.WriteHeader(f.status)
		w.Body.WriteString(f.body)
	}
	res, body := w.Result(), w.Body.String()
	switch {
	case f.lost:
		return nil, syscall.ECONNRESET
	case f.listing != nil:
		res.Body = io.NopCloser(strings.NewReader(f.listing(body)))
	case f.rest != nil && body != "":
		rest := f.rest()
		context.AfterFunc(r.Context(), func() { rest.Close() })
		res.Body = struct {
			io.Reader
			io.Closer
		}{io.MultiReader(strings.NewReader(body[:b.rng.IntN(len(body))]), rest), rest}
	}
	return res, nil
}

// Each fault is injected into each request of each command. The quick suite runs a sample.
func TestS3Faults(t *testing.T) {
	s3server.Setenv(t, "http://127.0.0.1")
	short := testkit.Short(t)
	testkit.Simulate(t, func(t *testing.T) {
		ctx, rng, initial := t.Context(), testkit.Rand(t), s3server.NewMock()
		bucket := &faultyBucket{mock: initial, rng: rng}
		open := func() *Repository {
			store, err := objstore.Open(mockTarget, objstore.S3Options{Transport: bucket})
			testkit.Must(t, err)
			return &Repository{Store: store, Now: time.Now, Progress: func(int) {}}
		}
		n := simcluster.New(t, testkit.Seed(t)).AddStandalone("broker").Start()
		d := &deployment{Client: n.Admin(), t: t, records: n.Client()}
		d.create(admin.StreamSpec{Name: named("orders")})
		d.create(admin.StreamSpec{Name: named("audit")})
		d.publish("audit", 1, 0)
		var ids []string
		var exclude []admin.Name
		for range 4 { // the first backup has the last copy of audit
			d.publish("orders", 1+rng.IntN(3), 0)
			created, err := open().Create(ctx, d, CreateOptions{Full: true, Exclude: exclude})
			testkit.Must(t, err)
			ids, exclude = append(ids, created.ID), []admin.Name{named("audit")}
			time.Sleep(time.Second)
		}
		orders := d.events("orders")
		d.publish("orders", 1, 0)
		testkit.Must(t, d.records.Close())

		// Each command returns the backups that must remain.
		create := func(what string) ([]string, error) {
			created, err := open().Create(ctx, d, CreateOptions{Exclude: exclude, NoVerify: strings.Contains(what, "--no-verify")})
			if err != nil {
				return ids, err
			}
			return append(slices.Clone(ids), created.ID), nil
		}
		restore := func(what string) ([]string, error) {
			_, err := open().Restore(ctx, d, ordersAs("copy"))
			if err != nil { // a repeated restore must complete
				_, err := open().Restore(ctx, d, ordersAs("copy"))
				testkit.Must(t, err)
			}
			if got := d.events("copy"); !slices.Equal(got, orders) {
				t.Errorf("%s: got the records %v, want %v", what, got, orders)
			}
			testkit.Must(t, d.DeleteStream(ctx, named("copy")))
			return ids, err
		}
		prune := func(what string) ([]string, error) {
			got, err := open().Prune(ctx, PruneOptions{Keep: 2})
			if err == nil && !bucket.fault.fatal && (!slices.Equal(got.Deleted, ids[1:2]) || got.FreedBytes == 0) {
				t.Errorf("%s: got %+v, want %s and its chunk deleted", what, got, ids[1])
			}
			return []string{ids[0], ids[2], ids[3]}, err
		}
		for _, c := range []struct {
			name string
			run  func(what string) ([]string, error)
		}{{"create", create}, {"create --no-verify", create}, {"restore", restore}, {"prune", prune}} {
			bucket.reset(initial.Clone(), s3Fault{}, 0)
			_, err := c.run(c.name)
			testkit.Must(t, err)
			requests, runs := bucket.requests, 0
			for _, f := range s3Faults() {
				for i, request := range requests {
					if f.listing != nil && !strings.Contains(request, "list-type") || short && rng.IntN(30) > 0 {
						continue
					}
					runs++
					what := fmt.Sprintf("%s with %q in request %d (%s)", c.name, f.name, i, request)
					bucket.reset(initial.Clone(), f, i)
					want, err := c.run(what)
					if err != nil && !f.fatal || bucket.remaining > 0 {
						t.Errorf("%s: got %v after %d requests, want success after the fault", what, err, len(bucket.requests))
					}
					got, err := open().Verify(ctx, "")
					testkit.Must(t, err)
					for _, id := range want {
						if !slices.ContainsFunc(got, func(s Summary) bool { return s.ID == id && s.Error == "" }) {
							t.Errorf("%s: verified %+v, want %s intact", what, got, id)
						}
					}
				}
			}
			t.Logf("%s: %d requests, %d runs", c.name, len(requests), runs)
		}
	})
}

func TestLeaseIsFoundDespiteShortListing(t *testing.T) {
	s3server.Setenv(t, "http://127.0.0.1")
	bucket := &faultyBucket{mock: s3server.NewMock()}
	store, err := objstore.Open(mockTarget, objstore.S3Options{Transport: bucket})
	testkit.Must(t, err)
	l := &lease{Repository: &Repository{Store: store}, prefix: leaseFolder + "/a"}
	for _, key := range []string{"a1" + pruneLeaseSuffix, "a2" + pruneLeaseSuffix, "b" + createLeaseSuffix} {
		testkit.Must(t, store.Put(t.Context(), leaseFolder+"/"+key, nil))
	}
	bucket.reset(bucket.mock, s3Fault{listing: endEarly}, 0)
	if got, err := l.hasConflict(t.Context(), createLeaseSuffix); !got || err != nil {
		t.Errorf("find a backup's lease on the second page: got %t, %v, want true", got, err)
	}
}
