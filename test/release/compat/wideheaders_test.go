//go:build compat

package compat

import (
	"bytes"
	"context"
	"errors"
	"net"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/kafkatest"
)

// kafkaThroughRelay starts a current relay and returns a client of its Kafka listener.
func (d *deployment) kafkaThroughRelay(t *testing.T, upstream string) *kafkatest.Client {
	t.Helper()
	addr := testkit.FreeAddr(t)
	relay, _ := d.newRelay(t, upstream, object{"listen": addr, "plaintext": true})
	d.startRelay(t, relay, current)
	c := &kafkatest.Client{User: d.client.Tenant, Token: d.token, Dial: func(ctx context.Context) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", addr)
	}}
	t.Cleanup(c.Close)
	return c
}

// TestReleasesReadWideHeaders takes a record whose headers exceed every native limit through a backup, a restore, and
// released clients and relays.
func TestReleasesReadWideHeaders(t *testing.T) {
	t.Parallel()
	headers := append(make([]kmsg.Header, 70), kmsg.Header{Key: strings.Repeat("n", 300), Value: bytes.Repeat([]byte("v"), 100_000)},
		kmsg.Header{Key: "é", Value: []byte{}}, kmsg.Header{Key: "last", Value: []byte("header")})
	batch := kafkatest.Batch{Producer: 1, Records: []kafkatest.Record{{Key: []byte("k"), Value: []byte("wide")}, {Value: []byte("next")}}, Headers: headers}
	source, target, orders := newStandalone(t, current), t.TempDir(), kafkatest.Partition{Topic: "orders"}
	source.startAll(t, current)
	source.felix(t, current, "stream", "create", "orders")
	_, err := source.kafkaThroughRelay(t, source.client.Addrs[0]).Produce(t.Context(), orders, batch)
	testkit.Must(t, err)
	source.felix(t, current, "backup", "create", target)

	d := newStandalone(t, releases[2])
	d.startAll(t, d.released)
	d.felix(t, d.released, "stream", "create", "early")
	d.roll(t, current)
	_, err = d.kafkaThroughRelay(t, d.client.Addrs[0]).Produce(t.Context(), kafkatest.Partition{Topic: "early"}, batch)
	if !errors.Is(err, kerr.InvalidRecord) || !strings.Contains(err.Error(), "felix cluster finalize") {
		t.Errorf("produce before finalizing: got %v, want INVALID_RECORD with the remedy", err)
	}
	if p := d.cli.Start(t, current.felix, "backup", "restore", target); p.Wait(t) == nil || !strings.Contains(p.Stderr(), "Kafka headers") {
		t.Errorf("restore before finalizing: got %q, want an error about the headers", p.Stderr())
	}
	d.felix(t, current, "cluster", "finalize")
	d.felix(t, current, "backup", "restore", target)

	for _, with := range releases {
		want, readers := []string{`"payload":"wide"`, `"payload":"next"`}, [][]string{{"--from=earliest"}}
		if !with.recordsOnly {
			relay, relayAddr := d.newRelay(t, d.client.Addrs[0], nil)
			d.startRelay(t, relay, with)
			want = append(want, `"key":"k"`, `"last":"header"`)
			readers = append(readers, []string{"--from=earliest", "--addr", relayAddr}, []string{"--group", with.commit})
			if with.format >= 7 {
				wantFetchedHeaders(t, d.kafkaThroughRelay(t, relayAddr), orders, headers)
			}
		}
		for _, flags := range readers {
			printed := d.felix(t, with, append([]string{"sub", "orders", "--count", "2", "--json"}, flags...)...)
			for _, text := range want {
				if !strings.Contains(printed, text) {
					t.Errorf("sub %v of %.7s: got %.200s, want %s", flags, with.commit, printed, text)
				}
			}
		}
	}
}

func wantFetchedHeaders(t *testing.T, fetcher *kafkatest.Client, partition kafkatest.Partition, headers []kmsg.Header) {
	t.Helper()
	var fetched kmsg.RecordBatch
	testkit.Retry(t, "fetch behind a released relay", pollInterval, func(ctx context.Context) error {
		p, err := fetcher.FetchRaw(ctx, partition, 0, time.Second)
		if err != nil {
			return err
		}
		return fetched.ReadFrom(p.RecordBatches)
	})
	var got kmsg.Record
	if err := got.ReadFrom(fetched.Records); err != nil || !reflect.DeepEqual(got.Headers, headers) {
		t.Errorf("fetch: got headers %.10q, %v, want %.10q", got.Headers, err, headers)
	}
}
