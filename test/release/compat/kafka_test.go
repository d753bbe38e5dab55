//go:build compat

package compat

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/fieldtest"
	"felix.dev/felix/internal/testkit/kafkatest"
)

func (d *deployment) dial(t *testing.T) *client.Client {
	t.Helper()
	c, err := client.Dial(t.Context(), d.client)
	testkit.Must(t, err)
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// TestReleaseRejectsBackupsOfKafkaData verifies that neither the brokers nor the command line of a release restore a
// stream without its nulls or Kafka offsets, and that the restore continues after an upgrade.
func TestReleaseRejectsBackupsOfKafkaData(t *testing.T) {
	t.Parallel()
	released, target := releases[1], t.TempDir()
	source := newStandalone(t, current)
	source.startAll(t, current)
	for _, name := range []string{"nulls", "offsets"} {
		source.felix(t, current, "stream", "create", name)
	}
	producer := &fieldtest.Producer{Stream: "nulls"}
	producer.Extend(t, source.dial(t))
	source.publish(t, current, "offsets", 0, 10)
	testkit.Must(t, source.commitKafkaOffset(t, source.dial(t), "offsets", 7))
	source.felix(t, current, "backup", "create", target)
	stop(t, syscall.SIGKILL, source.brokers...)

	d := newCluster(t, released, 1)
	d.startAll(t, released)
	wantFailure := func(with *build, stream, text string) {
		t.Helper()
		p := d.cli.Start(t, with.felix, "backup", "restore", target, "--stream", stream)
		if err := p.Wait(t); err == nil || !strings.Contains(p.Stderr(), text) {
			t.Errorf("restore of %s by %s: got %v, want %q", stream, with.felix, err, text)
		}
	}
	for stream, text := range map[string]string{"nulls": "records of Kafka producers", "offsets": "offsets of Kafka groups"} {
		wantFailure(released, stream, "corrupt")
		wantFailure(current, stream, text+", which need upgraded brokers at format version 7")
	}
	d.roll(t, current)
	for _, stream := range []string{"nulls", "offsets"} {
		wantFailure(current, stream, "felix cluster finalize")
	}
	d.felix(t, current, "cluster", "finalize")
	for _, stream := range []string{"nulls", "offsets"} {
		d.felix(t, current, "backup", "restore", target, "--stream", stream)
	}
	producer.Verify(t, d.dial(t))
	d.wantKafkaOffset(t, current, "offsets", 7)
}

// newRelay returns a relay that is not started, and its client address. It shares the first broker's certificate.
func (d *deployment) newRelay(t *testing.T, upstream string, kafka object) (relay *broker, addr string) {
	t.Helper()
	dir, base := t.TempDir(), readYAML(t, d.brokers[0].config)
	tokenFile := filepath.Join(dir, "token")
	testkit.Must(t, os.WriteFile(tokenFile, []byte(d.token), 0o600))
	addr = testkit.FreeAddr(t)
	relay = &broker{name: "relay at " + addr, admin: testkit.FreeAddr(t)}
	relay.config = filepath.Join(filepath.Dir(d.brokers[0].config), filepath.Base(dir)+".yaml") // the paths may be relative
	config := object{
		"listen": addr, "admin": object{"listen": relay.admin}, "tls": base["tls"], "auth": base["auth"],
		"relay": object{"upstream": object{"addrs": []string{upstream}, "ca_file": d.client.CAFile, "token_file": tokenFile, "server_name": "localhost"}},
	}
	if kafka != nil {
		config["kafka"] = kafka
	}
	relay.writeConfig(t, config)
	return relay, addr
}

func (d *deployment) startRelay(t *testing.T, relay *broker, with *build) {
	t.Helper()
	d.start(t, relay, with)
	testkit.Retry(t, relay.name+" is ready", pollInterval, func(ctx context.Context) error {
		relay.process.RequireRunning(t)
		_, _, err := relay.request(ctx, http.MethodGet, "/readyz", d.token)
		return err
	})
}

// TestKafkaFetchBehindAReleasedRelay verifies that a null never reaches a fetcher as an empty value, although a released
// relay turns it into one.
func TestKafkaFetchBehindAReleasedRelay(t *testing.T) {
	t.Parallel()
	d, kafkaAddr := newStandalone(t, current), testkit.FreeAddr(t)
	d.startAll(t, current)
	d.felix(t, current, "stream", "create", "orders")
	middle, middleAddr := d.newRelay(t, d.client.Addrs[0], nil)
	edge, edgeAddr := d.newRelay(t, middleAddr, object{"listen": kafkaAddr, "plaintext": true})
	d.startRelay(t, middle, current)
	d.startRelay(t, edge, current)
	connect := func() *kafkatest.Client {
		c := &kafkatest.Client{User: d.client.Tenant, Token: d.token, Dial: func(ctx context.Context) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "tcp", kafkaAddr)
		}}
		t.Cleanup(c.Close)
		return c
	}
	// await fetches a batch, which starts with a null, until the result is the wanted error.
	await := func(c *kafkatest.Client, offset uint64, want error) {
		t.Helper()
		testkit.Retry(t, fmt.Sprint("the fetch ends with error ", want), pollInterval, func(ctx context.Context) error {
			records, _, err := c.Fetch(ctx, kafkatest.Partition{Topic: "orders"}, int64(offset), time.Second)
			if len(records) > 0 && records[0].Value != nil {
				t.Fatalf("the null at offset %d became %q", offset, records[0].Value)
			}
			if !errors.Is(err, want) || want == nil && len(records) == 0 {
				return fmt.Errorf("got %d records and error %w", len(records), err)
			}
			return nil
		})
	}
	producer, fetcher := &fieldtest.Producer{Stream: "orders"}, connect()
	producer.Extend(t, d.dial(t))
	await(fetcher, producer.Offsets[0], nil)
	await(fetcher, producer.Offsets[1], nil)

	// A native subscriber shows when the edge has the next records, and keeps them there.
	cfg := d.client
	cfg.Addrs, cfg.ServerName = []string{edgeAddr}, "localhost"
	native, err := client.Dial(t.Context(), cfg)
	testkit.Must(t, err)
	defer native.Close()
	sub, err := native.Subscribe(t.Context(), client.Stream{Namespace: "default", Name: "orders"}, client.SubscribeConfig{Start: client.At(producer.Offsets[1] + fieldtest.BatchRecords)})
	testkit.Must(t, err)
	stop(t, syscall.SIGKILL, middle)
	d.startRelay(t, middle, releases[1])
	producer.Extend(t, d.dial(t))
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Timeout)
	defer cancel()
	_, err = sub.Next(ctx)
	testkit.Must(t, err)
	await(fetcher, producer.Offsets[2], kerr.PolicyViolation)
	await(connect(), producer.Offsets[2], kerr.PolicyViolation)
	testkit.Eventually(t, "the edge logs the remedy", func() bool { return strings.Contains(edge.process.Stderr(), "upgrade all brokers and relays") })

	stop(t, syscall.SIGKILL, middle)
	d.startRelay(t, middle, current)
	await(connect(), producer.Offsets[2], nil)
	await(fetcher, producer.Offsets[2], nil)
}
