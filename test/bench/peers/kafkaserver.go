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
	"github.com/twmb/franz-go/pkg/sasl/plain"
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
inter.broker.listener.name=%[3]s
listeners=%[3]s://%[1]s,CONTROLLER://%[2]s
log.dirs=data
offsets.topic.replication.factor=1
group.initial.rebalance.delay.ms=0
log.segment.delete.delay.ms=100
`

// kafkaTLSProperties selects the cipher that Felix uses, which is cheaper than Java's first choice.
const kafkaTLSProperties = `ssl.keystore.type=PEM
ssl.keystore.location=` + keystoreFile + `
ssl.truststore.type=PEM
ssl.truststore.location=` + certFile + `
ssl.cipher.suites=TLS_AES_128_GCM_SHA256
listener.security.protocol.map=SSL:SSL,CONTROLLER:PLAINTEXT
`

// kafkaServer is a Felix or Apache Kafka process that serves Kafka clients on loopback.
type kafkaServer struct {
	program

	secure        bool // whether clients use TLS, and SASL with Felix
	addr          string
	options       []kgo.Opt   // with which clients connect
	tenant, token string      // for Felix
	felixAdmin    string      // address of Felix's admin API; empty for Apache Kafka
	client        *kgo.Client // for administration
	topics        int         // number of topics created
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
	s.addr = localAddr(ports[0])
	if s.options = []kgo.Opt{kgo.SeedBrokers(s.addr)}; s.secure {
		conf, err := s.writeIdentity()
		if err != nil {
			return err
		}
		s.options = append(s.options, kgo.DialTLSConfig(conf))
	}
	if felix != "" {
		err = s.startFelix(ctx, felix, localAddr(ports[1]), localAddr(ports[2]))
	} else {
		err = s.startApacheKafka(ctx, jars, localAddr(ports[1]))
	}
	if err != nil {
		return err
	}
	if s.client, err = kgo.NewClient(s.options...); err != nil {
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
	args := []string{"serve", "--data", "data", "--log-level", "error", "--listen", native, "--admin", admin, "--kafka", s.addr}
	if s.secure {
		if s.token, err = s.mintToken(ctx, felix); err != nil {
			return err
		}
		s.tenant = "b"
		s.options = append(s.options, kgo.SASL(plain.Auth{User: s.tenant, Pass: s.token}.AsMechanism()))
		return s.launch(ctx, felix, append(args, "--keys", "b=b.jwks", "--tls-cert", certFile, "--tls-key", keyFile)...)
	}
	s.tenant = "dev"
	if err := s.launch(ctx, felix, append(args, "--dev")...); err != nil {
		return err
	}
	return pollUntil("the development token", func() bool {
		token, _ := os.ReadFile(filepath.Join(s.dir, "data", "dev", "token")) // the broker writes it after it has started
		s.token = string(bytes.TrimSpace(token))
		return s.token != ""
	})
}

func (s *kafkaServer) startApacheKafka(ctx context.Context, jars, controller string) error {
	properties := fmt.Sprintf(kafkaProperties, s.addr, controller, "PLAINTEXT")
	if s.secure {
		properties = fmt.Sprintf(kafkaProperties, s.addr, controller, "SSL") + kafkaTLSProperties
	}
	return s.launchApacheKafka(ctx, jars, properties)
}

// launchApacheKafka formats a broker's storage and starts the broker.
func (p *program) launchApacheKafka(ctx context.Context, jars, properties string) error {
	const config = "server.properties"
	jars, err := filepath.Abs(jars)
	if err = errors.Join(err, p.writeFile(config, []byte(properties))); err != nil {
		return err
	}
	java := func(flags string, args ...string) []string {
		return append(append(strings.Fields(flags), "-Dorg.slf4j.simpleLogger.defaultLogLevel=error", "-cp", filepath.Join(jars, "*")), args...)
	}
	format := java("-XX:TieredStopAtLevel=1", "kafka.tools.StorageTool", "format", "-t", "5L6g3nShT-eMCtK--X86sw", "-c", config)
	if out, err := p.command(ctx, "java", format...).CombinedOutput(); err != nil {
		return fmt.Errorf("format Kafka's storage with the jars from test/interop/kafka/install.sh: %w: %q", err, out)
	}
	return p.launch(ctx, "java", java(stockJVMFlags, "kafka.Kafka", config)...)
}

// createFelixStream uses the admin API, because no Kafka topic setting selects Felix's fsync policy.
func (s *kafkaServer) createFelixStream(ctx context.Context, name string, fsync bool) error {
	mode := "Interval"
	if fsync {
		mode = "Always"
	}
	return post(ctx, http.DefaultClient, s.token, "http://"+s.felixAdmin+"/v1/streams", "application/json",
		fmt.Appendf(nil, `{"spec":{"tenant":%q,"stream":%q,"durability":"Durable","fsync":{"mode":%q}}}`, s.tenant, name, mode))
}

// compilerTime returns the CPU time of a JVM's live compiler threads, and 0 for Felix.
func (p *program) compilerTime() (total time.Duration) {
	threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*", p.pid())) // the pattern is valid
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
