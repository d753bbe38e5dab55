//go:build kafka

package kafka

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/proc"
)

// groupRun is an idempotent producer and the group "billing" on the topic "orders", which has three partitions.
type groupRun struct {
	t       *testing.T
	options []kgo.Opt

	producer *kgo.Client
	produced int
	seen     sync.Map // by value
}

func (g *groupRun) client(options ...kgo.Opt) *kgo.Client {
	cl, err := kgo.NewClient(append(append(options, g.options...), kgo.MetadataMinAge(100*time.Millisecond))...)
	testkit.Must(g.t, err)
	g.t.Cleanup(cl.Close)
	return cl
}

// produce returns with records in flight.
func (g *groupRun) produce(records int) {
	if g.producer == nil {
		g.producer = g.client(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0))
	}
	for range records {
		record := &kgo.Record{Topic: "orders", Partition: int32(g.produced % 3), Value: []byte(strconv.Itoa(g.produced))}
		g.producer.Produce(g.t.Context(), record, nil) // wantStoredOnce finds a failure
		g.produced++
	}
}

func (g *groupRun) flush() {
	ctx, cancel := context.WithTimeout(g.t.Context(), testkit.Timeout)
	defer cancel()
	testkit.Must(g.t, g.producer.Flush(ctx))
}

func (g *groupRun) join() (leave func()) {
	cl := g.client(kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("orders"), kgo.AutoCommitInterval(200*time.Millisecond),
		kgo.HeartbeatInterval(300*time.Millisecond), kgo.SessionTimeout(10*time.Second), kgo.FetchMaxWait(500*time.Millisecond))
	ctx, cancel := context.WithCancel(g.t.Context())
	var polling sync.WaitGroup
	polling.Go(func() {
		for ctx.Err() == nil {
			cl.PollFetches(ctx).EachRecord(func(r *kgo.Record) { g.seen.Store(string(r.Value), true) })
		}
	})
	leave = sync.OnceFunc(func() {
		cancel()
		polling.Wait()
		cl.Close()
	})
	g.t.Cleanup(leave)
	return leave
}

// awaitLag waits until the admin API reports the group's lag on all three shards.
func (g *groupRun) awaitLag(api *admin.Client, want uint64) {
	g.t.Helper()
	g.flush()
	testkit.Retry(g.t, fmt.Sprint("the lag is ", want), 100*time.Millisecond, func(ctx context.Context) error {
		list, err := api.ConsumerGroups(ctx, admin.ConsumerGroupQuery{Group: "kafka:billing"})
		if err == nil && (len(list.Groups) != 1 || len(list.Groups[0].Shards) != 3 || list.Lag != want) {
			err = fmt.Errorf("got %+v", list)
		}
		return err
	})
}

// consumeAcross replaces a member and causes a fault while records are in flight. It returns after the members have left.
func (g *groupRun) consumeAcross(api *admin.Client, fault func()) {
	g.t.Helper()
	first, second := g.join(), g.join()
	g.produce(300)
	g.awaitLag(api, 0)
	g.produce(3000)
	fault()
	g.produce(300)
	third := g.join()
	first()
	g.awaitLag(api, 0)
	second()
	third()
	for i := range g.produced {
		if _, ok := g.seen.Load(strconv.Itoa(i)); !ok {
			g.t.Fatalf("the group missed record %d", i)
		}
	}
}

func (g *groupRun) wantStoredOnce(k kcat) {
	g.t.Helper()
	stored, next := strings.Fields(k.run(g.t, "", "-C", "-E", "-t", "orders", "-e")), []int{0, 1, 2}
	equal(g.t, "number of records", strconv.Itoa(len(stored)), strconv.Itoa(g.produced))
	for _, value := range stored {
		n, err := strconv.Atoi(value)
		if err != nil || n != next[n%3] {
			g.t.Fatalf("got record %s, want one of %v", value, next)
		}
		next[n%3] += 3
	}
}

var lagSample = regexp.MustCompile(`(?m)^felix_consumer_group_lag_records\{group="kafka:billing",shard="\d",stream="dev/default/orders"\} (\d+)$`)

// wantLagEverywhere adds two records to each partition, and checks the command line and the metrics of the brokers.
func (g *groupRun) wantLagEverywhere(cli proc.Runner, apis ...*admin.Client) {
	t := g.t
	t.Helper()
	g.produce(6)
	g.awaitLag(apis[0], 6)
	if out := cli.Run(t, felix, "group", "list"); !regexp.MustCompile(`kafka:billing\s.*\b6\b`).MatchString(out) {
		t.Errorf("felix group list printed %s", out)
	}
	var shards []struct{ Lag int }
	testkit.Must(t, json.Unmarshal([]byte(cli.Run(t, felix, "group", "describe", "orders", "kafka:billing", "-o", "json")), &shards))
	equal(t, "lag by shard", fmt.Sprint(shards), "[{2} {2} {2}]")
	p := cli.Start(t, felix, "group", "seek", "orders", "kafka:billing", "earliest")
	if err := p.Wait(t); err == nil || !strings.Contains(p.Stderr(), "Kafka's tools") {
		t.Errorf("felix group seek ended with %v: %s", err, p.Stderr())
	}
	testkit.Retry(t, "the metrics report each shard once", 100*time.Millisecond, func(ctx context.Context) error {
		var lags []string
		for _, api := range apis {
			text, err := readMetrics(ctx, api)
			if err != nil {
				return err
			}
			for _, sample := range lagSample.FindAllStringSubmatch(text, -1) {
				lags = append(lags, sample[1])
			}
		}
		if fmt.Sprint(lags) != "[2 2 2]" {
			return fmt.Errorf("got %v", lags)
		}
		return nil
	})
}

func readMetrics(ctx context.Context, api *admin.Client) (string, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, api.BaseURL+"/metrics", nil)
	if err != nil {
		return "", err
	}
	req.Header.Set("Authorization", "Bearer "+api.Token)
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return "", err
	}
	text, err := io.ReadAll(resp.Body)
	return string(text), errors.Join(err, resp.Body.Close())
}

func TestFranzGroupAcrossACrashOfOneBroker(t *testing.T) {
	t.Parallel()
	addr, dir := testkit.FreeAddr(t), t.TempDir()
	args := []string{"--dev", "--data", dir, "--listen", testkit.FreeAddr(t), "--admin", testkit.FreeAddr(t), "--kafka", addr}
	kill, k := serve(t, args...).Kill, kcat{"-b", addr}
	k.await(t, `topic "demo"`)
	contextFile := filepath.Join(dir, "dev", "context.yaml")
	cli := proc.Runner{Env: []string{"FELIX_CONTEXT=" + contextFile}}
	cli.Run(t, felix, "stream", "create", "orders", "--shards", "3")
	settings := readContext(t, contextFile)
	api := &admin.Client{BaseURL: "http://" + settings.Admin, Token: settings.Token}

	g := &groupRun{t: t, options: []kgo.Opt{kgo.SeedBrokers(addr)}}
	g.consumeAcross(api, func() {
		kill()
		serve(t, args...)
	})
	g.wantStoredOnce(k)
	g.wantLagEverywhere(cli, api)
}

func TestFranzGroupAcrossAKillOfTheCoordinator(t *testing.T) {
	t.Parallel()
	c := startTestCluster(t)
	var apis []*admin.Client
	for _, addr := range c.admins {
		apis = append(apis, &admin.Client{BaseURL: "http://" + addr, Token: c.token})
	}
	status, err := apis[0].ClusterStatus(t.Context())
	testkit.Must(t, err)
	coordinator := slices.Index([]string{"n1", "n2", "n3"}, status.Groups[0].Leader)
	apis = slices.Delete(apis, coordinator, coordinator+1)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(testkit.ReadFile(t, c.caFile))

	g := &groupRun{t: t, options: []kgo.Opt{
		kgo.SeedBrokers(c.addrs...), kgo.SASL(plain.Auth{User: "dev", Pass: c.token}.AsMechanism()),
		kgo.DialTLSConfig(&tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12}),
	}}
	g.consumeAcross(apis[0], c.brokers[coordinator].Kill)
	g.wantStoredOnce(c.kcat)
	g.wantLagEverywhere(proc.Runner{Env: []string{"FELIX_CONTEXT=" + c.contextFile}}, apis...)
}
