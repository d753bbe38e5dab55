package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"
)

// clusterSize is the number of brokers, and of each partition's replicas.
const clusterSize = 3

// kafkaClusterProperties configures one broker of a cluster. The last setting keeps the removal of a deleted topic's
// files out of later measurements.
const kafkaClusterProperties = `process.roles=broker,controller
node.id=%d
controller.quorum.voters=%s
controller.listener.names=CONTROLLER
listeners=%s
log.dirs=data
min.insync.replicas=2
log.segment.delete.delay.ms=100
`

// kafkaPeerTLSProperties encrypts replication, with the cipher that Felix uses.
const kafkaPeerTLSProperties = `inter.broker.listener.name=SSL
` + kafkaTLSProperties + `listener.security.protocol.map=SSL:SSL,PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT
`

const felixClusterConfig = `node_id: n%[1]d
data_dir: data
listen: %[2]s
advertise: %[2]s
tls: {cert_file: ../` + certFile + `, key_file: ../` + keyFile + `}
admin: {listen: %[3]q}
auth: {keys: {b: ../b.jwks}, system_tenant: b}
limits: {connections: 65536, connections_per_address: 65536}
kafka: {listen: %[4]q, plaintext: true}
cluster:
  listen: %[5]s
  advertise: %[5]s
  join: ["%[6]s"]
  founder: n0
  ca_file: ../certs/n%[1]d/ca.crt
  cert_file: ../certs/n%[1]d/node.crt
  key_file: ../certs/n%[1]d/node.key
`

// kafkaCluster is three Felix or Apache Kafka processes that serve Kafka clients in plaintext on loopback.
type kafkaCluster struct {
	kafkaServer // has the clients' settings and the shared files, but no process

	brokers   [clusterSize]program
	topicDirs string // format of the pattern that matches a topic's directories in a broker's directory
	peerTLS   bool   // whether Apache Kafka replicates over TLS; Felix always does

	nativeAddrs, adminAddrs []string // of Felix's brokers
}

// start runs the Felix binary at the path felix, or Apache Kafka if that path is empty. The caller must call stop even
// after an error.
func (c *kafkaCluster) start(ctx context.Context, parent, felix, jars string) (err error) {
	if err := os.Unsetenv("GOGC"); err != nil { // Felix would inherit it
		return err
	}
	if c.dir, err = os.MkdirTemp(parent, "kafka"); err != nil {
		return err
	}
	for i := range c.brokers {
		if c.brokers[i].dir, err = os.MkdirTemp(c.dir, "broker"); err != nil {
			return err
		}
	}
	ports, err := freePorts(4 * clusterSize)
	if err != nil {
		return err
	}
	var addrs [4][]string
	for i, port := range ports {
		addrs[i%4] = append(addrs[i%4], localAddr(port))
	}
	c.options = []kgo.Opt{kgo.SeedBrokers(addrs[0]...), kgo.MetadataMinAge(200 * time.Millisecond)}
	if felix != "" {
		err = c.launchFelixBrokers(ctx, felix, addrs[0], addrs[1], addrs[2], addrs[3])
	} else {
		err = c.launchKafkaBrokers(ctx, jars, addrs[0], addrs[1], addrs[2])
	}
	if err != nil {
		return err
	}
	if c.client, err = kgo.NewClient(c.options...); err != nil {
		return err
	}
	return pollUntil("all brokers to join", func() bool {
		for _, seed := range c.client.SeedBrokers() {
			if resp, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, seed); err != nil || len(resp.Brokers) < clusterSize {
				return false
			}
		}
		return true
	})
}

func (c *kafkaCluster) stop() {
	for i := range c.brokers {
		if cmd := c.brokers[i].cmd; cmd != nil {
			_ = cmd.Process.Kill() // first, so that no broker logs the loss of another
		}
	}
	for i := range c.brokers {
		c.brokers[i].stop()
	}
	c.kafkaServer.stop()
}

func (c *kafkaCluster) launchFelixBrokers(ctx context.Context, felix string, kafka, peer, native, admin []string) error {
	c.topicDirs, c.nativeAddrs, c.adminAddrs = "data/streams/b/default/%s", native, admin
	felix, err := filepath.Abs(felix)
	if err != nil {
		return err
	}
	if _, err := c.writeIdentity(); err != nil {
		return err
	}
	if c.token, err = c.mintToken(ctx, felix); err != nil {
		return err
	}
	c.options = append(c.options, kgo.SASL(plain.Auth{User: "b", Pass: c.token}.AsMechanism()))
	for _, args := range []string{"cluster certs init", "cluster certs issue n0 n1 n2"} {
		if out, err := c.command(ctx, felix, strings.Fields(args)...).CombinedOutput(); err != nil {
			return fmt.Errorf("felix %s: %w: %q", args, err, out)
		}
	}
	for i := range c.brokers {
		config := fmt.Appendf(nil, felixClusterConfig, i, native[i], admin[i], kafka[i], peer[i], strings.Join(peer, `", "`))
		if err := c.brokers[i].writeFile("felix.yaml", config); err != nil {
			return err
		}
		if err := c.brokers[i].launch(ctx, felix, "serve", "--config", "felix.yaml", "--log-level", "error"); err != nil {
			return err
		}
	}
	return nil
}

func (c *kafkaCluster) launchKafkaBrokers(ctx context.Context, jars string, kafka, controller, peer []string) error {
	c.topicDirs = "data/%s-*"
	var voters []string
	for i, addr := range controller {
		voters = append(voters, fmt.Sprint(i, "@", addr))
	}
	if _, err := c.writeIdentity(); err != nil {
		return err
	}
	return inParallel(clusterSize, func(i int) error {
		listeners, extra := "PLAINTEXT://"+kafka[i]+",CONTROLLER://"+controller[i], ""
		if c.peerTLS {
			listeners, extra = listeners+",SSL://"+peer[i], strings.ReplaceAll(kafkaPeerTLSProperties, "location=", "location=../")
		}
		return c.brokers[i].launchApacheKafka(ctx, jars, fmt.Sprintf(kafkaClusterProperties, i, strings.Join(voters, ","), listeners)+extra)
	})
}

// clusterCounters are sums over the brokers.
type clusterCounters struct {
	cpu, jit time.Duration
	stored   int64 // disk space of one topic
	written  int64 // bytes that the kernel has written or will write to disk for the brokers
	syscalls int64 // reads and writes of files and sockets

	felix map[string]float64 // Felix's counters, without their labels
}

func (c *kafkaCluster) counters(ctx context.Context, topic string) (sum clusterCounters, _ error) {
	for i := range c.brokers {
		b := &c.brokers[i]
		u, usageErr := b.usage()
		stored, storedErr := diskSpace(filepath.Join(b.dir, fmt.Sprintf(c.topicDirs, topic)))
		stats, readErr := os.ReadFile(fmt.Sprintf("/proc/%d/io", b.pid()))
		var reads, writes, written, unused int64
		_, scanErr := fmt.Sscanf(string(stats), "rchar: %d\nwchar: %d\nsyscr: %d\nsyscw: %d\nread_bytes: %d\nwrite_bytes: %d",
			&unused, &unused, &reads, &writes, &unused, &written)
		if err := errors.Join(usageErr, storedErr, readErr, scanErr); err != nil {
			return sum, err
		}
		sum.cpu += u.CPU
		sum.jit += b.compilerTime()
		sum.stored += stored
		sum.written += written
		sum.syscalls += reads + writes
	}
	sum.felix = map[string]float64{}
	for _, addr := range c.adminAddrs {
		if err := addMetrics(ctx, sum.felix, addr); err != nil {
			return sum, err
		}
	}
	return sum, nil
}

// addMetrics adds the Prometheus counters and gauges of the broker at addr to sums.
func addMetrics(ctx context.Context, sums map[string]float64, addr string) error {
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+addr+"/metrics", nil)
	if err != nil {
		return err
	}
	response, err := http.DefaultClient.Do(r)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("GET %s: %s", r.URL, response.Status)
	}
	families, err := new(expfmt.NewTextParser(model.UTF8Validation)).TextToMetricFamilies(response.Body)
	for name, family := range families {
		for _, m := range family.GetMetric() {
			sums[name] += m.GetCounter().GetValue() + m.GetGauge().GetValue()
		}
	}
	return err
}

// diskSpace returns the allocated bytes in the directories that match pattern. File sizes would include the holes of
// Kafka's indexes.
func diskSpace(pattern string) (total int64, err error) {
	dirs, _ := filepath.Glob(pattern) // an invalid pattern matches nothing
	if len(dirs) == 0 {
		return 0, fmt.Errorf("no replica in %s", pattern)
	}
	for _, dir := range dirs {
		err = errors.Join(err, filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
			var stat syscall.Stat_t
			if syscall.Stat(path, &stat) == nil { // a temporary file may be gone
				total += stat.Blocks * 512
			}
			return err
		}))
	}
	return total, err
}

// startProfile samples the brokers' stacks, including the kernel's, with perf until stop is called.
func (c *kafkaCluster) startProfile(ctx context.Context, file string) (stop func(), err error) {
	if file, err = filepath.Abs(file); err != nil {
		return nil, err
	}
	var pids []string
	for i := range c.brokers {
		pids = append(pids, fmt.Sprint(c.brokers[i].pid()))
	}
	var perf program
	err = perf.launch(ctx, "perf", "record", "-g", "--no-buildid", "--event=cpu-clock", "--freq=999", "--output", file, "--pid", strings.Join(pids, ","))
	return func() {
		_ = perf.cmd.Process.Signal(os.Interrupt) // if perf has failed, it has printed the reason
		_ = perf.cmd.Wait()                       // the error only reports the signal
	}, err
}
