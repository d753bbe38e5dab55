//go:build chaos

package process

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sync/errgroup"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/kafkatest"
)

// ageingVariable enables the ageing test, which needs permission to create cgroups.
const ageingVariable = "FELIX_AGEING"

// omitVariable lists steps to leave out, separated by commas, which shortens the search for a failure.
const omitVariable = "FELIX_AGEING_OMIT"

// Three brokers with a real memory limit reach the limits of the structures that grow with history. They must still
// snapshot, restart, back up and restore, and further churn must not make them grow.
func TestAgeingUnderMemoryLimit(t *testing.T) {
	if os.Getenv(ageingVariable) == "" {
		t.Skip("run 'make test-ageing', which creates cgroups")
	}
	a := startAgeing(t)
	a.step("removed brokers", a.fillRemovedBrokers)
	a.step("term history", a.fillTerms)
	a.step("tombstones", a.fillTombstones)
	a.step("token caches", a.fillTokenCaches)
	a.step("shard additions", a.fillShardHistory)
	a.step("groups", a.fillGroups)
	a.step("metric series", a.fillMetricSeries)
	a.step("unfinished records", a.fillUnfinished)
	a.step("dead letters", func() { a.fillDeadLetters("dead", 10_001, 16, "too_many_dead_letters") })
	a.step("Kafka offsets", a.fillKafkaOffsets)
	a.step("Kafka members", a.fillKafkaMembers)
	a.step("large Kafka group", a.fillKafkaGroup)
	a.step("producers", a.fillProducers)
	a.step("PostgreSQL producers", a.fillPostgresProducers)
	a.step("key index", a.fillKeyIndex)

	// The most message IDs and the most copies of dead letters do not fit in memory together.
	a.step("message IDs", a.fillMessageIDs)
	a.step("cache", a.fillCache)
	a.survive()
	a.step("delete", func() { a.remove(nameOf("ids"), ageingCache, nameOf("grown")) })
	a.step("copies of dead letters", func() { a.fillDeadLetters("copies", 66, 1<<20-1<<10, "dead_letter_bytes") })
	a.step("commit state", a.fillCommitState)
	a.survive()
	a.step("delete", func() { a.remove(nameOf("copies"), nameOf("commits")) })
	a.step("churn", a.churn)
}

// ageing is a cluster with one data group, so that every snapshot has all the state.
type ageing struct {
	*cluster
	cgroups   []*memoryCgroup
	spare     *process // a fourth broker, which joins only to be removed
	dsnFile   string
	kafkaAddr string
	api       *admin.Client
	cl        *client.Client
	mint      func(subject string) (string, error) // issues a token of otherTenant
	// checks verify the data of a stream or cache after each restart and restore.
	checks map[admin.Name]func()
}

func startAgeing(t *testing.T) *ageing {
	keys, mint := newOtherTenant(t)
	dsnFile := startDatabase(t)
	c, configs := prepare(t, 4, steady, func(cfg *broker.Config) {
		cfg.Streams, cfg.Cluster.Groups, cfg.Limits.MemoryBytes = broker.StreamDefaults{}, 1, 0
		cfg.Kafka = &broker.Kafka{Listen: testkit.FreeAddr(t), Plaintext: true}
		cfg.Auth.Keys[otherTenant] = keys
		cfg.Postgres = broker.Postgres{Dir: filepath.Dir(dsnFile), Flat: true}
	})
	a := &ageing{cluster: c, kafkaAddr: configs[0].Kafka.Listen, mint: mint, checks: map[admin.Name]func(){}}
	a.spare, a.dsnFile = c.newMember(configs[3]), dsnFile
	for _, cfg := range configs[:3] {
		cfg.Cluster.Join = slices.DeleteFunc(cfg.Cluster.Join, func(addr string) bool { return addr == configs[3].Cluster.Listen })
		g := newMemoryCgroup(t, cgroupBytes)
		p := c.newMember(cfg)
		p.launcher = g.launcher()
		c.members, a.cgroups = append(c.members, p), append(a.cgroups, g)
	}
	t.Cleanup(func() {
		for i, g := range a.cgroups {
			if kills := g.oomKills(t); kills > 0 {
				t.Errorf("broker %s: got %d OOM kills, want 0", c.members[i].node(), kills)
			}
		}
	})
	a.api = c.http(c.members[0])
	a.api.HTTP.Transport = &http.Transport{MaxIdleConnsPerHost: ageingWorkers}
	t.Cleanup(a.api.HTTP.CloseIdleConnections)
	a.start()
	a.create("traffic", "Quorum", func(s *admin.StreamSpec) { s.Retention.MaxBytes = 8 << 20 })
	return a
}

// start starts the stopped brokers and connects a new client.
func (a *ageing) start() {
	a.startAll()
	a.untilInSync()
	a.api.HTTP.CloseIdleConnections()
	if a.cl != nil {
		testkit.Must(a.t, a.cl.Close())
	}
	a.cl = a.dial(a.members[0], patient, func(cfg *client.Config) { cfg.Transport = client.TransportTCP })
}

// step runs f, and logs its duration and the brokers' memory.
func (a *ageing) step(name string, f func()) {
	if slices.Contains(strings.Split(os.Getenv(omitVariable), ","), name) {
		a.t.Logf("%s: omitted", name)
		return
	}
	began := time.Now()
	f()
	var peak int64
	for i, m := range a.members {
		if exited, err := m.exitStatus(); exited {
			a.t.Fatalf("%s: broker %s has exited: %v", name, m.node(), err)
		}
		peak = max(peak, peakMemory(a.t, a.process(i)))
	}
	series := a.scrape(a.members[0])
	a.t.Logf("%s: %.1f s; peak resident %d MiB; first broker: state %.1f MiB, WAL %.0f MiB, CPU since its start %.1f s", name,
		time.Since(began).Seconds(), peak>>20, series[stateSeries]/(1<<20), series[walSeries]/(1<<20), series[cpuSeries])
}

const (
	stateSeries = `felix_memory_used_bytes{purpose="state"}`
	walSeries   = "felix_wal_bytes"
	cpuSeries   = "process_cpu_seconds_total"
)

// scrape returns a broker's metrics by series.
func (a *ageing) scrape(m member) map[string]float64 {
	api := a.http(m)
	req, err := http.NewRequestWithContext(a.t.Context(), http.MethodGet, api.BaseURL+"/metrics", nil)
	testkit.Must(a.t, err)
	req.Header.Set("Authorization", "Bearer "+api.Token)
	resp, err := api.HTTP.Do(req)
	testkit.Must(a.t, err)
	defer resp.Body.Close()
	series := map[string]float64{}
	for lines := bufio.NewScanner(resp.Body); lines.Scan(); {
		name, value, _ := strings.Cut(lines.Text(), " ")
		if n, err := strconv.ParseFloat(value, 64); err == nil {
			series[name] = n
		}
	}
	return series
}

const ageingWorkers = 32

// each calls f concurrently for the numbers below n, and fails the test at the first error.
func (a *ageing) each(what string, n int, f func(ctx context.Context, i int) error) {
	a.t.Helper()
	tasks, ctx := errgroup.WithContext(a.t.Context())
	tasks.SetLimit(ageingWorkers)
	for i := 0; i < n && ctx.Err() == nil; i++ {
		tasks.Go(func() error {
			ctx, cancel := context.WithTimeout(ctx, waitTimeout)
			defer cancel()
			if err := f(ctx, i); err != nil {
				return fmt.Errorf("%s %d: %w", what, i, err)
			}
			return nil
		})
	}
	testkit.Must(a.t, tasks.Wait())
}

// send publishes n messages with a new idempotent publisher, in batches of up to the given number.
func (a *ageing) send(ctx context.Context, stream string, n, batch int, message func(i int) client.Message) error {
	p, err := a.cl.NewPublisher(streamOf(stream), client.PublisherConfig{Idempotent: true, MaxBatchRecords: batch})
	if err != nil {
		return err
	}
	for i := 0; i < n && err == nil; i++ {
		_, err = p.Publish(ctx, message(i))
	}
	return errors.Join(err, p.Close(ctx))
}

func messagesOfSize(size int) func(int) client.Message {
	m := client.Message{Key: []byte("k"), Payload: filled(1, size)}
	return func(int) client.Message { return m }
}

// kafka returns a Kafka client, which the caller must close.
func (a *ageing) kafka() *kafkatest.Client {
	return &kafkatest.Client{User: tenant, Token: a.token, Dial: func(ctx context.Context) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", a.kafkaAddr)
	}}
}

func (a *ageing) expectEqual(what string, got, want any) {
	a.t.Helper()
	if diff := cmp.Diff(want, got); diff != "" {
		a.t.Errorf("%s (-want +got):\n%s", what, diff)
	}
}

func (a *ageing) expectReason(what string, err error, want string) {
	a.t.Helper()
	if e, ok := errors.AsType[*client.Error](err); !ok || e.Reason != want {
		a.t.Fatalf("%s: got %v, want the reason %s", what, err, want)
	}
}

func (a *ageing) deleteEntry(name admin.Name) {
	if name == ageingCache {
		testkit.Must(a.t, a.api.DeleteCache(a.t.Context(), name.CacheName(), admin.StreamCondition{}))
	} else {
		testkit.Must(a.t, a.api.DeleteStream(a.t.Context(), name))
	}
}

// remove deletes streams or caches permanently.
func (a *ageing) remove(names ...admin.Name) {
	for _, name := range names {
		if a.checks[name] != nil { // its step may have been omitted
			a.deleteEntry(name)
			delete(a.checks, name)
		}
	}
}

// survive takes the cluster through a snapshot, a crash, a backup and a restore.
func (a *ageing) survive() {
	verify := func() {
		for _, check := range a.checks {
			check()
		}
	}
	a.step("snapshot", a.snapshot)
	a.step("restart", func() {
		for _, m := range a.members {
			m.killMember()
		}
		a.start()
		verify()
	})
	dir := a.t.TempDir()
	a.step("backup", func() { a.felix("backup", "create", dir) })
	a.step("restore", func() {
		for name := range a.checks {
			if name != nameOf("postgres") { // its records are backed up with the database
				a.deleteEntry(name)
			}
		}
		a.felix("backup", "restore", dir, "--skip-existing")
		a.start()
		verify()
	})
}

// snapshot publishes until every broker has taken a Raft snapshot of the current state.
func (a *ageing) snapshot() {
	const series, stepMiB, mostMiB = "felix_quorum_snapshots_total", 32, 1024
	before := map[member]float64{}
	for _, m := range a.members {
		before[m] = a.scrape(m)[series]
	}
	published := 0
	for _, m := range a.members {
		for ; a.scrape(m)[series] == before[m]; published += stepMiB {
			if published >= mostMiB {
				a.t.Fatalf("broker %s has taken no snapshot after %d MiB of records", m.node(), published)
			}
			testkit.Must(a.t, a.send(a.t.Context(), "traffic", 4*stepMiB, 1, messagesOfSize(256<<10)))
		}
	}
}

// felix runs a command against the cluster.
func (a *ageing) felix(args ...string) {
	ctx, cancel := context.WithTimeout(a.t.Context(), 3*waitTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, a.process(0).felix, args...)
	cmd.Env = append(os.Environ(), "FELIX_CONTEXT="+filepath.Join(a.dir, "context.yaml"))
	if out, err := cmd.CombinedOutput(); err != nil {
		a.t.Fatalf("felix %s: %v\n%s", strings.Join(args, " "), err, out[max(0, len(out)-4<<10):])
	}
}
