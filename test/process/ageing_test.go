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
	"felix.dev/felix/internal/testkit/chaoskit"
	"felix.dev/felix/internal/testkit/kafkatest"
	"felix.dev/felix/internal/testkit/workload"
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
	a.step("delete", func() { a.remove(chaoskit.AdminName("ids"), ageingCache, chaoskit.AdminName("grown")) })
	a.step("copies of dead letters", func() { a.fillDeadLetters("copies", 66, 1<<20-1<<10, "dead_letter_bytes") })
	a.step("commit state", a.fillCommitState)
	a.survive()
	a.step("delete", func() { a.remove(chaoskit.AdminName("copies"), chaoskit.AdminName("commits")) })
	a.step("churn", a.churn)
}

// ageing is a cluster with one data group, so that every snapshot has all the state.
type ageing struct {
	*chaoskit.Cluster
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
	a := &ageing{Cluster: c, kafkaAddr: configs[0].Kafka.Listen, mint: mint, checks: map[admin.Name]func(){}}
	a.spare, a.dsnFile = newMember(c, configs[3]), dsnFile
	for _, cfg := range configs[:3] {
		cfg.Cluster.Join = slices.DeleteFunc(cfg.Cluster.Join, func(addr string) bool { return addr == configs[3].Cluster.Listen })
		g := newMemoryCgroup(t, cgroupBytes)
		p := newMember(c, cfg, g.Launcher()...)
		c.Members, a.cgroups = append(c.Members, p), append(a.cgroups, g)
	}
	t.Cleanup(func() {
		for i, g := range a.cgroups {
			if kills := g.oomKills(t); kills > 0 {
				t.Errorf("broker %s: got %d OOM kills, want 0", c.Members[i].NodeID(), kills)
			}
		}
	})
	a.api = c.Admin(c.Members[0])
	a.api.HTTP.Transport = &http.Transport{MaxIdleConnsPerHost: ageingWorkers}
	t.Cleanup(a.api.HTTP.CloseIdleConnections)
	a.start()
	a.Create("traffic", "Quorum", func(s *admin.StreamSpec) { s.Retention.MaxBytes = 8 << 20 })
	return a
}

// start starts the stopped brokers and connects a new client.
func (a *ageing) start() {
	a.StartAll()
	a.UntilInSync()
	a.api.HTTP.CloseIdleConnections()
	if a.cl != nil {
		testkit.Must(a.T, a.cl.Close())
	}
	a.cl = a.Dial(a.Members[0], patient, func(cfg *client.Config) { cfg.Transport = client.TransportTCP })
}

// step runs f, and logs its duration and the brokers' memory.
func (a *ageing) step(name string, f func()) {
	if slices.Contains(strings.Split(os.Getenv(omitVariable), ","), name) {
		a.T.Logf("%s: omitted", name)
		return
	}
	began := time.Now()
	f()
	var peak int64
	for i, m := range a.Members {
		if exited, err := m.ExitStatus(); exited {
			a.T.Fatalf("%s: broker %s has exited: %v", name, m.NodeID(), err)
		}
		peak = max(peak, peakMemory(a.T, processOf(a.Members[i])))
	}
	series := a.scrape(a.Members[0])
	a.T.Logf("%s: %.1f s; peak resident %d MiB; first broker: state %.1f MiB, WAL %.0f MiB, CPU since its start %.1f s", name,
		time.Since(began).Seconds(), peak>>20, series[stateSeries]/(1<<20), series[walSeries]/(1<<20), series[cpuSeries])
}

const (
	stateSeries = `felix_memory_used_bytes{purpose="state"}`
	walSeries   = "felix_wal_bytes"
	cpuSeries   = "process_cpu_seconds_total"
)

// scrape returns a broker's metrics by series.
func (a *ageing) scrape(m chaoskit.Member) map[string]float64 {
	api := a.Admin(m)
	req, err := http.NewRequestWithContext(a.T.Context(), http.MethodGet, api.BaseURL+"/metrics", nil)
	testkit.Must(a.T, err)
	req.Header.Set("Authorization", "Bearer "+api.Token)
	resp, err := api.HTTP.Do(req)
	testkit.Must(a.T, err)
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
	a.T.Helper()
	tasks, ctx := errgroup.WithContext(a.T.Context())
	tasks.SetLimit(ageingWorkers)
	for i := 0; i < n && ctx.Err() == nil; i++ {
		tasks.Go(func() error {
			ctx, cancel := context.WithTimeout(ctx, chaoskit.WaitTimeout)
			defer cancel()
			if err := f(ctx, i); err != nil {
				return fmt.Errorf("%s %d: %w", what, i, err)
			}
			return nil
		})
	}
	testkit.Must(a.T, tasks.Wait())
}

// send publishes n messages with a new idempotent publisher, in batches of up to the given number.
func (a *ageing) send(ctx context.Context, stream string, n, batch int, message func(i int) client.Message) error {
	p, err := a.cl.NewPublisher(workload.Stream(stream), client.PublisherConfig{Idempotent: true, MaxBatchRecords: batch})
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
	return &kafkatest.Client{User: chaoskit.Tenant, Token: a.Token, Dial: func(ctx context.Context) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", a.kafkaAddr)
	}}
}

func (a *ageing) expectEqual(what string, got, want any) {
	a.T.Helper()
	if diff := cmp.Diff(want, got); diff != "" {
		a.T.Errorf("%s (-want +got):\n%s", what, diff)
	}
}

func (a *ageing) expectReason(what string, err error, want string) {
	a.T.Helper()
	if e, ok := errors.AsType[*client.Error](err); !ok || e.Reason != want {
		a.T.Fatalf("%s: got %v, want the reason %s", what, err, want)
	}
}

func (a *ageing) deleteEntry(name admin.Name) {
	if name == ageingCache {
		testkit.Must(a.T, a.api.DeleteCache(a.T.Context(), name.CacheName(), admin.StreamCondition{}))
	} else {
		testkit.Must(a.T, a.api.DeleteStream(a.T.Context(), name))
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
		for _, m := range a.Members {
			m.Kill()
		}
		a.start()
		verify()
	})
	dir := a.T.TempDir()
	a.step("backup", func() { a.felix("backup", "create", dir) })
	a.step("restore", func() {
		for name := range a.checks {
			if name != chaoskit.AdminName("postgres") { // its records are backed up with the database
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
	before := map[chaoskit.Member]float64{}
	for _, m := range a.Members {
		before[m] = a.scrape(m)[series]
	}
	published := 0
	for _, m := range a.Members {
		for ; a.scrape(m)[series] == before[m]; published += stepMiB {
			if published >= mostMiB {
				a.T.Fatalf("broker %s has taken no snapshot after %d MiB of records", m.NodeID(), published)
			}
			testkit.Must(a.T, a.send(a.T.Context(), "traffic", 4*stepMiB, 1, messagesOfSize(256<<10)))
		}
	}
}

// felix runs a command against the cluster.
func (a *ageing) felix(args ...string) {
	ctx, cancel := context.WithTimeout(a.T.Context(), 3*chaoskit.WaitTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, processOf(a.Members[0]).felix, args...)
	cmd.Env = append(os.Environ(), "FELIX_CONTEXT="+filepath.Join(a.Dir, "context.yaml"))
	if out, err := cmd.CombinedOutput(); err != nil {
		a.T.Fatalf("felix %s: %v\n%s", strings.Join(args, " "), err, out[max(0, len(out)-4<<10):])
	}
}
