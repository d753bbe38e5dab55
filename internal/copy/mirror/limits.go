package mirror

import (
	"cmp"
	"context"
	"net/http"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/base/sleep"
	"felix.dev/felix/internal/format/logpage"
)

const (
	// A page occupies a slot from its request until its import ends. Large batches can exceed the requested size,
	// so bufferBytes limits all pages together.
	bufferBytes    = 64 << 20
	minPageBytes   = 64 << 10
	smallPageBytes = 1 << 20
	largePageBytes = 8 << 20
	smallPages     = 32
	// Pages above smallPageBytes share largeBytes instead of occupying a slot.
	largeBytes = 32 << 20
	largePages = 8
	// maxPolls of the small pages may wait for new records. Each needs a connection, and a broker accepts 64 from one address.
	maxPolls = 24
	// A broker runs 8 transfers at once.
	maxImports = 8
	// A round reads no more groups once it holds positionBytes. The requests in flight add up to a page each.
	positionBytes = 16 << 20
	// maxChores limits concurrent copies of settings, groups and bounds.
	maxChores = 6
	// maxProbes limits the requests to shards that are listed as unavailable, so that they cannot occupy the other slots.
	maxProbes = 2

	// Connections is the number of idle connections that each client should retain.
	Connections = smallPages + largePages + maxChores + maxProbes + 1

	requestTimeout = 30 * time.Second
)

// limits is shared by all shards of one command.
type limits struct {
	small, large, polls, imports, chores, probes, bytes *semaphore.Weighted

	shards   atomic.Int64 // number of shards that are being followed
	backlogs atomic.Int64 // number of transfers whose last page left a backlog
}

func newLimits() *limits {
	slots := semaphore.NewWeighted
	return &limits{
		small: slots(smallPages), large: slots(largeBytes), polls: slots(maxPolls),
		imports: slots(maxImports), chores: slots(maxChores), probes: slots(maxProbes), bytes: slots(bufferBytes),
	}
}

// reservation is the slot and the memory of one page.
type reservation struct {
	pageBytes     int
	slots, budget *semaphore.Weighted
	weight, bytes int64 // acquired from slots and from budget
	transport     http.RoundTripper
}

// reserve waits for a slot. It settles for a small page if all large pages are in use.
func (l *limits) reserve(ctx context.Context, pageBytes int) (*reservation, error) {
	// A transfer reads one page while it imports another.
	share := min(max(largeBytes/max(2*l.backlogs.Load(), 1), largeBytes/largePages), largePageBytes)
	if pageBytes > smallPageBytes && l.large.TryAcquire(share) {
		return &reservation{pageBytes: min(pageBytes, int(share)), slots: l.large, weight: share, budget: l.bytes}, nil
	}
	return &reservation{pageBytes: min(pageBytes, smallPageBytes), slots: l.small, weight: 1, budget: l.bytes}, l.small.Acquire(ctx, 1)
}

// meter returns a copy of c that reserves the size of a response before reading its body.
func (r *reservation) meter(c *admin.Client) *admin.Client {
	metered, httpClient := *c, *cmp.Or(c.HTTP, http.DefaultClient)
	if r.transport = httpClient.Transport; r.transport == nil {
		r.transport = http.DefaultTransport
	}
	metered.HTTP, httpClient.Transport = &httpClient, r
	return &metered
}

// RoundTrip implements http.RoundTripper.
func (r *reservation) RoundTrip(req *http.Request) (*http.Response, error) {
	resp, err := r.transport.RoundTrip(req)
	if err != nil {
		return nil, err
	}
	size := resp.ContentLength
	if size < 0 || size > logpage.MaxBytes {
		size = logpage.MaxBytes
	}
	if err := r.budget.Acquire(req.Context(), size); err != nil {
		resp.Body.Close()
		return nil, err
	}
	r.bytes += size
	return resp, nil
}

func (r *reservation) release() {
	r.budget.Release(r.bytes)
	r.slots.Release(r.weight)
}

// withSlot runs an idempotent request once a slot is free. It repeats the request while the broker is overloaded.
func withSlot(ctx context.Context, slots *semaphore.Weighted, request func(context.Context) error) error {
	if err := slots.Acquire(ctx, 1); err != nil {
		return err
	}
	defer slots.Release(1)
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	for delay := 10 * time.Millisecond; ; delay *= 2 {
		err := request(ctx)
		if !hasCode(err, admin.CodeOverloaded) || delay > time.Second/4 || sleep.For(ctx, sleep.Jitter(delay)) != nil {
			return err
		}
	}
}

// nextPageBytes adapts the page size to the link, given the duration of the last read and whether a backlog remains.
func nextPageBytes(size int, took time.Duration, behind bool) int {
	switch {
	case took > requestTimeout/6:
		return max(size/4, minPageBytes)
	case behind && took < time.Second:
		return min(size*4, largePageBytes)
	case behind:
		return size
	}
	return min(size, smallPageBytes)
}
