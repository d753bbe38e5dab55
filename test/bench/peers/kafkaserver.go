package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// stockJVMFlags are the heap and performance options of kafka-server-start.sh and kafka-run-class.sh.
const stockJVMFlags = "-Xmx1G -Xms1G -server -XX:+UseG1GC -XX:MaxGCPauseMillis=20 -XX:InitiatingHeapOccupancyPercent=35 " +
	"-XX:+ExplicitGCInvokesConcurrent -XX:MaxInlineLevel=15 -Djava.awt.headless=true"

// kafkaProperties configures a single broker. The last two settings affect only the time between measurements: groups
// form at once, and a deleted topic's files are not removed during a later workload.
const kafkaProperties = `process.roles=broker,controller
node.id=1
controller.quorum.voters=1@%[2]s
controller.listener.names=CONTROLLER
listeners=PLAINTEXT://%[1]s,CONTROLLER://%[2]s
log.dirs=data
offsets.topic.replication.factor=1
group.initial.rebalance.delay.ms=0
log.segment.delete.delay.ms=100
`

// kafkaServer is a Felix or Apache Kafka process that serves Kafka clients on loopback, without TLS or SASL.
type kafkaServer struct {
	program

	addr       string
	felixAdmin string      // address of Felix's admin API; empty for Apache Kafka
	client     *kgo.Client // for administration
	topics     int         // number of topics created
}

// start runs the Felix binary at the path felix, or Apache Kafka if that path is empty. The caller must call stop even
// after an error.
func (s *kafkaServer) start(ctx context.Context, parent, felix, jars string) (err error) {
	if s.dir, err = os.MkdirTemp(parent, "kafka"); err != nil {
		return err
	}
	ports, err := freePorts(3)
	if err != nil {
		return err
	}
	if s.addr = localAddr(ports[0]); felix != "" {
		err = s.startFelix(ctx, felix, localAddr(ports[1]), localAddr(ports[2]))
	} else {
		err = s.startApacheKafka(ctx, jars, localAddr(ports[1]))
	}
	if err != nil {
		return err
	}
	if s.client, err = kgo.NewClient(kgo.SeedBrokers(s.addr)); err != nil {
		return err
	}
	return pollUntil("the broker to respond", func() bool {
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", s.addr)
		return err == nil && conn.Close() == nil && s.client.Ping(ctx) == nil
	})
}

func (s *kafkaServer) stop() {
	if s.client != nil {
		s.client.Close()
	}
	s.program.stop()
}

func (s *kafkaServer) startFelix(ctx context.Context, felix, native, admin string) error {
	felix, err := filepath.Abs(felix)
	if err != nil {
		return err
	}
	s.felixAdmin = admin
	return s.launch(ctx, felix, "serve", "--dev", "--data", "data", "--log-level", "error", "--listen", native, "--admin", admin, "--kafka", s.addr)
}

func (s *kafkaServer) startApacheKafka(ctx context.Context, jars, controller string) error {
	const config = "server.properties"
	jars, err := filepath.Abs(jars)
	if err = errors.Join(err, s.writeFile(config, fmt.Appendf(nil, kafkaProperties, s.addr, controller))); err != nil {
		return err
	}
	java := func(flags string, args ...string) []string {
		return append(append(strings.Fields(flags), "-Dorg.slf4j.simpleLogger.defaultLogLevel=error", "-cp", filepath.Join(jars, "*")), args...)
	}
	format := java("-XX:TieredStopAtLevel=1", "kafka.tools.StorageTool", "format", "-t", "5L6g3nShT-eMCtK--X86sw", "-c", config)
	if out, err := s.command(ctx, "java", format...).CombinedOutput(); err != nil {
		return fmt.Errorf("format Kafka's storage with the jars from test/kafka/install.sh: %w: %q", err, out)
	}
	return s.launch(ctx, "java", java(stockJVMFlags, "kafka.Kafka", config)...)
}

// createFelixStream uses the admin API, because no Kafka topic setting selects Felix's fsync policy.
func (s *kafkaServer) createFelixStream(ctx context.Context, name string, fsync bool) error {
	var token []byte
	err := pollUntil("the development token", func() bool {
		token, _ = os.ReadFile(filepath.Join(s.dir, "data", "dev", "token")) // the broker writes it after it has started
		return len(token) > 0
	})
	if err != nil {
		return err
	}
	mode := "Interval"
	if fsync {
		mode = "Always"
	}
	return post(ctx, http.DefaultClient, string(bytes.TrimSpace(token)), "http://"+s.felixAdmin+"/v1/streams", "application/json",
		fmt.Appendf(nil, `{"spec":{"tenant":"dev","stream":%q,"durability":"Durable","fsync":{"mode":%q}}}`, name, mode))
}

// compilerTime returns the CPU time of a JVM's live compiler threads, and 0 for Felix.
func (s *kafkaServer) compilerTime() (total time.Duration) {
	threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*", s.pid())) // the pattern is valid
	for _, dir := range threads {
		// The reads fail if the thread has ended.
		name, _ := os.ReadFile(filepath.Join(dir, "comm"))
		stats, _ := os.ReadFile(filepath.Join(dir, "schedstat"))
		var cpu time.Duration
		if _, err := fmt.Sscan(string(stats), &cpu); err == nil && bytes.Contains(name, []byte(" Compiler")) {
			total += cpu
		}
	}
	return total
}
