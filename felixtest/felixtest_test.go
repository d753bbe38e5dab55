package felixtest_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"runtime"
	"strings"
	"testing"

	"go.uber.org/goleak"

	"felix.dev/felix/broker"
	"felix.dev/felix/client"
	"felix.dev/felix/felixtest"
	"felix.dev/felix/internal/testkit"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func TestParallelBrokersAreIsolated(t *testing.T) {
	for i := range 3 {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			t.Parallel()
			b := felixtest.Start(t)
			orders := b.CreateStream(t, "orders")
			receipt, err := b.Client().Publish(t.Context(), orders, client.Message{Payload: []byte(t.Name())})
			if err != nil || receipt.Offset != 0 {
				t.Fatalf("publish: %+v, %v", receipt, err)
			}
			sub, err := b.Client().Subscribe(t.Context(), orders, client.SubscribeConfig{Start: client.Earliest()})
			testkit.Must(t, err)
			// The subscription stays open, because cleanup must cope with what a test leaves behind.
			if event, err := sub.Next(t.Context()); err != nil || string(event.Payload) != t.Name() {
				t.Fatalf("next: %q, %v", event.Payload, err)
			}
		})
	}
}

func TestStreamsCachesAndTokens(t *testing.T) {
	b := felixtest.Start(t, func(c *broker.Config) { c.Limits.MaxRecordBytes = 1024 })
	ctx, orders := t.Context(), b.CreateStream(t, "orders", felixtest.Shards(3))
	if shards, err := b.Client().Shards(ctx, orders); err != nil || shards.Count != 3 {
		t.Errorf("shards: %+v, %v", shards, err)
	}
	if _, err := b.Client().Publish(ctx, orders, client.Message{Payload: make([]byte, 2048)}); err == nil {
		t.Error("the option's record limit does not apply")
	}

	cache := b.CreateCache(t, "orders")
	_, err := cache.Put(ctx, "k", []byte("v"), 0)
	testkit.Must(t, err)
	if streams, err := b.Admin().Streams(ctx, "", ""); err != nil || len(streams) != 1 {
		t.Errorf("the admin API lists %d streams, %v", len(streams), err)
	}

	reader := b.Dial(t, b.Token(t, "cache.read:*"))
	if entry, _, err := reader.Cache(felixtest.Namespace, "orders").Get(ctx, "k"); err != nil || string(entry.Value) != "v" {
		t.Errorf("get: %+v, %v", entry, err)
	}
	if _, err := reader.Publish(ctx, orders, client.Message{}); err == nil || !strings.Contains(err.Error(), "forbidden") {
		t.Errorf("publish without permission: %v", err)
	}

	req, err := http.NewRequestWithContext(ctx, http.MethodGet, b.HTTPURL()+"/v1/streams/test/default/orders/records", nil)
	testkit.Must(t, err)
	req.Header.Set("Authorization", "Bearer "+b.Config().Token)
	req.Close = true
	resp, err := http.DefaultClient.Do(req)
	testkit.Must(t, err)
	testkit.Must(t, resp.Body.Close())
	if resp.StatusCode != http.StatusOK {
		t.Errorf("HTTP status %d", resp.StatusCode)
	}
}

func TestCleanupClosesClients(t *testing.T) {
	var c *client.Client
	var orders client.Stream
	t.Run("user's test", func(t *testing.T) {
		b := felixtest.Start(t)
		c, orders = b.Client(), b.CreateStream(t, "orders")
		testkit.Must(t, b.Dial(t, b.Config().Token).Close()) // a test may close a client itself
	})
	if _, err := c.Publish(context.Background(), orders, client.Message{}); !errors.Is(err, client.ErrClosed) {
		t.Errorf("publish after the test: %v", err)
	}
}

// failingTest records the message of Fatalf instead of failing the test.
type failingTest struct {
	testing.TB

	message string
}

func (f *failingTest) Fatalf(format string, args ...any) {
	f.message = fmt.Sprintf(format, args...)
	runtime.Goexit()
}

func TestMistakesFailTheTest(t *testing.T) {
	b := felixtest.Start(t)
	b.CreateStream(t, "orders")
	for want, mistake := range map[string]func(testing.TB){
		"create stream orders: it exists": func(t testing.TB) { b.CreateStream(t, "orders") },
		"create stream a/b":               func(t testing.TB) { b.CreateStream(t, "a/b") },
		"create cache a b":                func(t testing.TB) { b.CreateCache(t, "a b") },
		"unknown action":                  func(t testing.TB) { b.Token(t, "stream.write:*") },
		"unauthenticated":                 func(t testing.TB) { b.Dial(t, "not a token") },
		"on_full":                         func(t testing.TB) { felixtest.Start(t, func(c *broker.Config) { c.Streams.OnFull = "x" }) },
	} {
		f, done := &failingTest{TB: t}, make(chan struct{})
		go func() {
			defer close(done)
			mistake(f)
		}()
		<-done
		if !strings.Contains(f.message, want) {
			t.Errorf("the failure is %q, want %q", f.message, want)
		}
	}
}

// docs/start/go-client.md shows this test.
func TestCheckout(t *testing.T) {
	b := felixtest.Start(t)
	orders := b.CreateStream(t, "orders", felixtest.Shards(4))
	if _, err := b.Client().Publish(t.Context(), orders, client.Message{Payload: []byte("order 1")}); err != nil {
		t.Fatal(err)
	}
}
