//go:build compat

package compat

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"sigs.k8s.io/yaml"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/proc"
)

const pollInterval = 200 * time.Millisecond

// deployment is a standalone broker or a cluster. A released binary generates its configuration, keys,
// certificates and token; each broker can then run any build.
type deployment struct {
	released    *build
	cli         proc.Runner
	client      client.Config
	contextFile string
	token       string
	dsnFile     string // set if the deployment has a PostgreSQL server
	clustered   bool
	restored    bool // the streams come from a backup of another deployment
	brokers     []*broker
	// omitPublishers leaves record_publishers unset, which would finalize an upgrade from bd82a1b.
	omitPublishers bool
}

type broker struct {
	name, config, data, admin string
	process                   *proc.Process
}

func newStandalone(t *testing.T, released *build) *deployment {
	return newDeployment(t, released, 1, false)
}

func newCluster(t *testing.T, released *build, brokers int) *deployment {
	return newDeployment(t, released, brokers, true)
}

func newDeployment(t *testing.T, released *build, brokers int, clustered bool) *deployment {
	t.Helper()
	dir := t.TempDir()
	contextFile := filepath.Join(dir, "context.yaml")
	d := &deployment{released: released, contextFile: contextFile, cli: proc.Runner{Dir: dir, Env: []string{"FELIX_CONTEXT=" + contextFile}}, clustered: clustered}
	d.felix(t, released, "dev-cluster", "--prepare", "--free-ports", "--data", dir, "--brokers", strconv.Itoa(brokers))
	testkit.ReserveClusterPorts(t, dir)
	settings := readYAML(t, contextFile)
	d.token = as[string](settings["token"])
	d.client = client.Config{
		Addrs: strings.Split(as[string](settings["addr"]), ","), CAFile: filepath.Join(dir, as[string](settings["ca_file"])),
		Tenant: as[string](settings["tenant"]), Token: d.token,
		DialTimeout: testkit.Timeout, RequestTimeout: testkit.Timeout, PublishTimeout: testkit.Timeout,
		IdleTimeout: testkit.Timeout, SilenceTimeout: testkit.Timeout / 2,
	}
	for i := range brokers {
		b := &broker{name: fmt.Sprintf("n%d", i+1)}
		b.config = filepath.Join(dir, b.name, "broker.yaml")
		config := readYAML(t, b.config)
		b.data = as[string](config["data_dir"])
		b.admin = as[string](as[object](config["admin"])["listen"])
		// Small enough that logs have closed segments. Retention discards part of a segment only if it exceeds 64 KiB.
		config["streams"] = object{"segment_bytes": 80 << 10}
		if clustered {
			as[object](config["cluster"])["groups"] = brokers
			if brokers > 1 {
				// A leader that steps down on a busy host leaves the outcome of a commit or a group poll unknown.
				as[object](config["cluster"])["heartbeat"] = "4s"
			}
		} else {
			delete(config, "cluster")
		}
		b.writeConfig(t, config)
		d.brokers = append(d.brokers, b)
	}
	return d
}

func (b *broker) writeConfig(t *testing.T, config object) {
	t.Helper()
	text, err := yaml.Marshal(config)
	testkit.Must(t, err)
	testkit.Must(t, os.WriteFile(b.config, text, 0o600))
}

// felix runs the command line of a build against the deployment.
func (d *deployment) felix(t *testing.T, with *build, args ...string) string {
	t.Helper()
	return run(t, d.cli, with, args...)
}

// commandSlots limits the commands that run at once. Each test starts one for every fixture, so without a limit, tests
// could not overlap their waits without starving the brokers of CPU time.
var commandSlots = make(chan struct{}, 4*runtime.NumCPU())

// run runs a command that ends without the help of another one, and returns its standard output.
func run(t *testing.T, cli proc.Runner, with *build, args ...string) string {
	t.Helper()
	commandSlots <- struct{}{}
	defer func() { <-commandSlots }()
	cli.Env = append([]string{"GOMAXPROCS=1", "GOGC=400"}, cli.Env...) // short commands gain nothing from idle threads and collections
	return output(t, cli.Start(t, with.felix, args...))
}

// admin returns a client of the first broker's admin API.
func (d *deployment) admin() *admin.Client {
	return &admin.Client{BaseURL: "http://" + d.brokers[0].admin, Token: d.token}
}

func (d *deployment) name(stream string) admin.Name {
	return admin.Name{Tenant: d.client.Tenant, Namespace: "default", Stream: stream}
}

// output waits for a process to succeed and returns its standard output.
func output(t *testing.T, p *proc.Process) string {
	t.Helper()
	testkit.Must(t, p.Wait(t))
	return p.Stdout()
}

func (d *deployment) start(t *testing.T, b *broker, with *build) {
	t.Helper()
	config := readYAML(t, b.config)
	config["record_publishers"] = true
	if with.recordsOnly || d.omitPublishers {
		delete(config, "record_publishers")
	}
	b.writeConfig(t, config)
	b.process = d.cli.Start(t, with.felix, "serve", "--config", b.config, "--log-level", "warn")
}

func (d *deployment) startAll(t *testing.T, with *build) {
	t.Helper()
	for _, b := range d.brokers {
		d.start(t, b, with)
	}
	d.awaitHealthy(t)
}

// stop signals the brokers at the same time and waits for them to exit.
func stop(t *testing.T, signal syscall.Signal, brokers ...*broker) {
	t.Helper()
	for _, b := range brokers {
		b.process.Signal(t, signal)
	}
	for _, b := range brokers {
		if err := b.process.Wait(t); err != nil && signal != syscall.SIGKILL {
			t.Fatalf("stop %s: %v", b.name, err)
		}
	}
}

// awaitHealthy waits until every broker is ready and, in a cluster, sees every group fully replicated.
func (d *deployment) awaitHealthy(t *testing.T) {
	t.Helper()
	for _, b := range d.brokers {
		testkit.Retry(t, b.name+" is healthy", pollInterval, func(ctx context.Context) error {
			for _, each := range d.brokers {
				each.process.RequireRunning(t)
			}
			if _, _, err := b.request(ctx, http.MethodGet, "/readyz", d.token); err != nil || !d.clustered {
				return err
			}
			status, err := d.status(ctx, b)
			if err != nil {
				return err
			}
			return fullyReplicated(status, len(d.brokers))
		})
	}
}

func fullyReplicated(status admin.ClusterStatus, brokers int) error {
	if len(status.Brokers) != brokers || status.Problem != "" {
		return fmt.Errorf("%d of %d brokers joined: %s", len(status.Brokers), brokers, status.Problem)
	}
	for _, b := range status.Brokers {
		if !b.Up || !b.InSync || brokers > 2 && !b.CanStop { // a majority of two needs both
			return fmt.Errorf("%s is not in sync: %s %q", b.Node, b.Trouble, b.Because)
		}
	}
	for _, g := range status.Groups {
		if g.Leader == "" || g.Next != "" || len(g.Members) != brokers {
			return fmt.Errorf("group is not settled: %+v", g)
		}
	}
	return nil
}

func (d *deployment) status(ctx context.Context, b *broker) (status admin.ClusterStatus, err error) {
	_, body, err := b.request(ctx, http.MethodGet, "/v1/cluster", d.token)
	if err == nil {
		err = json.Unmarshal([]byte(body), &status)
	}
	return status, err
}

// request calls the admin API. For a status other than 200 it returns the response together with an error.
func (b *broker) request(ctx context.Context, method, path, token string) (http.Header, string, error) {
	req, err := http.NewRequestWithContext(ctx, method, "http://"+b.admin+path, nil)
	if err != nil {
		return nil, "", err
	}
	req.Header.Set("Authorization", "Bearer "+token)
	req.Close = true
	resp, err := (&http.Client{Timeout: testkit.Timeout}).Do(req)
	if err != nil {
		return nil, "", err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s %s: %s: %s", method, path, resp.Status, body)
	}
	return resp.Header, string(body), err
}
