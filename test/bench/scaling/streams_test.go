//go:build scaling

package scaling

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/base/sleep"
	"felix.dev/felix/internal/testkit"
)

// settleTime exceeds the time for which the cleaner watches a new compacted stream.
const settleTime = 35 * time.Second

// createIdleStreams creates Quorum streams. A third are compacted and empty. The others have one record, and half of them
// have retention limits.
func createIdleStreams(e *env) {
	c := e.dial()
	defer c.Close()
	e.each(e.grownTo, e.size, func(i int) error {
		s, spec := numbered("idle", i), admin.StreamSpec{Durability: "Quorum"}
		switch i % 3 {
		case 0:
			spec.Compaction.Enabled = true
			return e.create(s, spec)
		case 1:
			spec.Retention = admin.Retention{MaxAge: admin.Duration(24 * time.Hour), MaxBytes: 1 << 30}
		}
		if err := e.create(s, spec); err != nil {
			return err
		}
		return publish(e.ctx, c, s, 1, func(int) client.Message { return client.Message{Payload: payload} })
	})
	testkit.Must(e.t, sleep.For(e.ctx, settleTime))
}

func idleSecond(*env) operation {
	return func(ctx context.Context) error { return sleep.For(ctx, time.Second) }
}

// get requests a path of the first broker's admin API.
func get(path string) func(*env) operation {
	return func(e *env) operation {
		return func(ctx context.Context) error {
			request, err := http.NewRequestWithContext(ctx, http.MethodGet, e.admin.BaseURL+path, nil)
			if err != nil {
				return err
			}
			request.Header.Set("Authorization", "Bearer "+e.Token)
			response, err := http.DefaultClient.Do(request)
			if err != nil {
				return err
			}
			defer response.Body.Close()
			body, err := io.ReadAll(response.Body)
			if response.StatusCode != http.StatusOK {
				return fmt.Errorf("GET %s: got status %d and %q, want 200", path, response.StatusCode, body)
			}
			return err
		}
	}
}

func planRebalance(e *env) operation {
	return func(ctx context.Context) error {
		_, err := e.admin.Rebalance(ctx, true)
		return err
	}
}

// describeStream takes the streams in turn, because the cost depends on which broker leads one.
func describeStream(e *env) operation {
	next := 0
	return func(ctx context.Context) error {
		next++
		_, err := e.admin.Stream(ctx, nameOf(numbered("idle", next%e.size)))
		return err
	}
}

func listStreams(e *env) operation {
	return func(ctx context.Context) error {
		all, err := e.admin.Streams(ctx, "", "")
		if err == nil && len(all) != e.size {
			return fmt.Errorf("list the streams: got %d, want %d", len(all), e.size)
		}
		return err
	}
}

func createAndDeleteStream(e *env) operation {
	s := numbered("temporary", e.size)
	return func(ctx context.Context) error {
		if err := e.create(s, admin.StreamSpec{Durability: "Quorum"}); err != nil {
			return err
		}
		return e.admin.DeleteStream(ctx, nameOf(s))
	}
}
