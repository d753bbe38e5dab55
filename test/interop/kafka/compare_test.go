//go:build kafka && kafkapeers

package kafka

import (
	"context"
	"fmt"
	"maps"
	"net"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/kafkatest"
	"felix.dev/felix/internal/testkit/proc"
)

// installed is the directory that install.sh fills.
const installed = "../../../bin/kafka"

// TestResponsesMatchApacheKafka runs one script of requests against both brokers. The responses must differ exactly as
// testdata/differences.txt lists.
func TestResponsesMatchApacheKafka(t *testing.T) {
	kafkaAddr := startApacheKafka(t)
	ours := newTranscript(t, startFelix(t))
	runScript(ours)
	theirs := newTranscript(t, kafkaAddr)
	theirs.versions = ours.versions
	runScript(theirs)
	compareTranscripts(t, ours, theirs, readDifferences(t, "testdata/differences.txt"))
}

func readDifferences(t *testing.T, file string) map[string]bool {
	t.Helper()
	intended := make(map[string]bool)
	for line := range strings.Lines(string(testkit.ReadFile(t, file))) {
		if line = strings.TrimSpace(line); line != "" && line[0] != '#' {
			intended[line] = true
		}
	}
	return intended
}

func compareTranscripts(t *testing.T, ours, theirs *transcript, intended map[string]bool) {
	t.Helper()
	all := maps.Clone(ours.fields)
	maps.Copy(all, theirs.fields)
	for _, path := range slices.Sorted(maps.Keys(all)) {
		if a, b := ours.field(path), theirs.field(path); a != b && !ours.hides(path) && !theirs.hides(path) {
			line := fmt.Sprintf("%s: Felix %s, Kafka %s", path, a, b)
			if !intended[line] {
				t.Errorf("new difference: %s", line)
			}
			delete(intended, line)
		}
	}
	for line := range intended {
		t.Errorf("listed, but not observed: %s", line)
	}
	for key := range ours.versions {
		if !ours.sent[key] {
			t.Errorf("the script has no %s request", kmsg.NameForKey(key))
		}
	}
	t.Logf("compared %d fields of %d responses", len(all), len(ours.steps))
}

func startFelix(t *testing.T) (addr string) {
	t.Helper()
	addr = testkit.FreeAddr(t)
	serve(t, "--dev", "--data", t.TempDir(), "--listen", testkit.FreeAddr(t), "--admin", testkit.FreeAddr(t), "--kafka", addr)
	awaitBroker(t, addr)
	return addr
}

// java returns the arguments of a short-lived JVM with a set of jars from install.sh.
func java(jars string, args ...string) []string {
	return append([]string{
		"-Xmx512m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn",
		"-cp", filepath.Join(installed, jars, "*") + ":" + filepath.Join(installed, "classes"),
	}, args...)
}

func writeFile(t *testing.T, name, text string) (path string) {
	t.Helper()
	path = filepath.Join(t.TempDir(), name)
	testkit.Must(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

func startApacheKafka(t *testing.T) (addr string) {
	t.Helper()
	addr = testkit.FreeAddr(t)
	config := writeFile(t, "server.properties", fmt.Sprintf(`process.roles=broker,controller
node.id=1
controller.quorum.voters=1@%[2]s
controller.listener.names=CONTROLLER
listeners=PLAINTEXT://%[1]s,CONTROLLER://%[2]s
log.dirs=%[3]s
log.cleaner.dedupe.buffer.size=2097152
offsets.topic.replication.factor=1
offsets.topic.num.partitions=1
transaction.state.log.replication.factor=1
transaction.state.log.min.isr=1
transaction.state.log.num.partitions=1
group.initial.rebalance.delay.ms=0
`, addr, testkit.FreeAddr(t), t.TempDir()))
	launchApacheKafka(t, config)
	return addr
}

// launchApacheKafka formats a broker's storage and starts the broker.
func launchApacheKafka(t *testing.T, config string) *proc.Process {
	t.Helper()
	proc.Runner{}.Run(t, "java", java("kafka-4", "kafka.tools.StorageTool", "format", "-t", "5L6g3nShT-eMCtK--X86sw", "-c", config)...)
	return proc.Runner{}.Start(t, "java", java("kafka-4", "kafka.Kafka", config)...)
}

func awaitBroker(t *testing.T, addr string) {
	t.Helper()
	testkit.Retry(t, addr+" accepts connections", 100*time.Millisecond, func(ctx context.Context) error {
		c, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
		if err != nil {
			return err
		}
		return c.Close()
	})
}

// transcript holds the normalized responses of one broker.
type transcript struct {
	t        *testing.T
	addr     string
	cluster  *peerCluster    // nil for one broker
	versions map[int16]int16 // the highest version of each request that Felix advertises
	sent     map[int16]bool
	steps    map[string]bool
	fields   map[string]string // by step and path
	aliases  []string          // pairs of a generated member ID and its name in the script
}

func newTranscript(t *testing.T, addr string) *transcript {
	t.Helper()
	return newClusterTranscript(t, addr, nil)
}

func newClusterTranscript(t *testing.T, addr string, cluster *peerCluster) *transcript {
	t.Helper()
	awaitBroker(t, addr)
	s := &transcript{t: t, addr: addr, cluster: cluster, versions: map[int16]int16{}, sent: map[int16]bool{}, steps: map[string]bool{}, fields: map[string]string{}}
	for _, api := range as[*kmsg.ApiVersionsResponse](t, s.connect().do("", new(kmsg.ApiVersionsRequest))).ApiKeys {
		s.versions[api.ApiKey] = api.MaxVersion
	}
	return s
}

func (s *transcript) field(path string) string {
	if value, ok := s.fields[path]; ok {
		return value
	}
	return "absent"
}

// hides reports whether path is not recorded because it belongs to an element that failed.
func (s *transcript) hides(path string) bool {
	for i := range path {
		if code := path[:i] + ".ErrorCode"; path[i] == '.' && code != path && s.fields[code] != "" && s.fields[code] != "NONE" {
			return true
		}
	}
	return false
}

// connection sends requests exactly as given, which a client library would not.
type connection struct {
	*transcript
	net.Conn
}

func (s *transcript) connect() connection {
	if s.cluster != nil {
		return connection{s, &routedConn{script: s, open: map[string]connection{}}}
	}
	c, err := net.Dial("tcp", s.addr)
	testkit.Must(s.t, err)
	s.t.Cleanup(func() { c.Close() })
	return connection{s, c}
}

// send writes a request. Version 0 stands for the highest version that Felix advertises.
func (c connection) send(req kmsg.Request) {
	c.t.Helper()
	if req.GetVersion() == 0 {
		req.SetVersion(c.versions[req.Key()])
	}
	c.sent[req.Key()] = true
	if routed, ok := c.Conn.(*routedConn); ok {
		routed.selectBroker(req)
	}
	testkit.Must(c.t, c.SetDeadline(time.Now().Add(2*time.Minute)))
	_, err := c.Write(kmsg.NewRequestFormatter(kmsg.FormatterClientID("script")).AppendRequest(nil, req, 1))
	testkit.Must(c.t, err)
}

// receive reads the response to req, and records it unless step is empty.
func (c connection) receive(step string, req kmsg.Request) kmsg.Response {
	c.t.Helper()
	frame, err := kafkatest.ReadFrame(c)
	if err != nil {
		c.t.Fatalf("%s at %s, step %q: %v", kmsg.NameForKey(req.Key()), c.addr, step, err)
	}
	r := kbin.Reader{Src: frame}
	resp := req.ResponseKind()
	if r.Int32(); resp.IsFlexible() && req.Key() != kmsg.ApiVersions.Int16() {
		kmsg.SkipTags(&r)
	}
	testkit.Must(c.t, resp.ReadFrom(r.Src))
	if join, ok := resp.(*kmsg.JoinGroupResponse); ok && join.MemberID != "" && !slices.Contains(c.aliases, join.MemberID) {
		c.aliases = append(c.aliases, join.MemberID, fmt.Sprint("member", len(c.aliases)/2))
	}
	if step != "" {
		if step = kmsg.NameForKey(req.Key()) + " " + step; c.steps[step] {
			c.t.Fatalf("step %q is repeated", step)
		}
		c.steps[step] = true
		c.record(step+" ", reflect.ValueOf(resp))
	}
	return resp
}

func (c connection) do(step string, req kmsg.Request) kmsg.Response {
	c.t.Helper()
	c.send(req)
	return c.receive(step, req)
}

func as[R kmsg.Response](t *testing.T, resp kmsg.Response) R {
	t.Helper()
	typed, ok := resp.(R)
	if !ok {
		t.Fatalf("got a %T, want a %T", resp, typed)
	}
	return typed
}

// ignored lists the fields that are not compared.
var ignored = []string{
	// Free text, and values that a broker generates.
	"ErrorMessage", "ErrorRecords", "ClusterID", "ControllerID", "NodeID", "Port", "Leader", "TopicID", "ProducerID",
	"Dir", "Size", "TotalBytes", "UsableBytes",
	// Felix has no leader epochs, and its own requests and features.
	"LeaderEpoch", "ApiKeys", "SupportedFeatures", "FinalizedFeatures", "FinalizedFeaturesEpoch",
}

// record stores the fields of v. A list's elements are identified by name, because their order has no meaning.
func (s *transcript) record(path string, v reflect.Value) {
	switch {
	case v.Kind() == reflect.Pointer && v.IsNil():
		s.fields[path] = "null"
	case v.Kind() == reflect.Pointer:
		s.record(path, v.Elem())
	case v.Kind() == reflect.Struct:
		if code := v.FieldByName("ErrorCode"); code.IsValid() && code.Int() != 0 {
			s.fields[path+".ErrorCode"] = kerr.TypedErrorForCode(int16(code.Int())).Message
			return // clients use nothing else of a failed element
		}
		for field, value := range v.Fields() {
			name := field.Name
			switch {
			case !field.IsExported() || slices.Contains(ignored, name):
			case name == "ErrorCode":
				s.fields[path+"."+name] = "NONE"
			case name == "Brokers" || name == "Replicas" || name == "ISR" || name == "OfflineReplicas": // brokers generate the IDs
				s.fields[path+"."+name] = fmt.Sprint(value.Len(), " brokers")
			case name == "SessionID": // brokers generate the IDs
				s.fields[path+"."+name] = fmt.Sprint("set: ", value.Int() != 0)
			case name == "RecordBatches":
				s.fields[path+"."+name] = describeBatches(s.t, value.Bytes())
			case strings.HasPrefix(path, "Produce") && name == "LogStartOffset": // Felix always reports -1, which means unknown
			case name == "Configs" && strings.HasPrefix(path, "CreateTopics"): // DescribeConfigs compares the shared settings
			default:
				s.record(path+"."+name, value)
			}
		}
	case v.Kind() == reflect.Slice && v.Type().Elem().Kind() == reflect.Struct:
		for i := range v.Len() {
			s.record(path+"["+s.elementName(v.Index(i))+"]", v.Index(i))
		}
	case v.Kind() == reflect.String:
		s.fields[path] = fmt.Sprintf("%q", strings.NewReplacer(s.aliases...).Replace(v.String()))
	case v.Kind() == reflect.Slice && v.Type().Elem().Kind() == reflect.Uint8:
		s.fields[path] = fmt.Sprintf("%q", v.Bytes())
	default:
		s.fields[path] = fmt.Sprint(v)
	}
}

func (s *transcript) elementName(v reflect.Value) string {
	for _, name := range []string{"Topic", "Partition", "Group", "MemberID", "ResourceName", "Name"} {
		if f := reflect.Indirect(v.FieldByName(name)); f.IsValid() {
			return strings.NewReplacer(s.aliases...).Replace(fmt.Sprint(f))
		}
	}
	return ""
}

// describeBatches lists the records of the complete batches in data, without the batch boundaries.
func describeBatches(t *testing.T, data []byte) string {
	t.Helper()
	var records []string
	for b := new(kmsg.RecordBatch); b.ReadFrom(data) == nil; data = data[12+b.Length:] {
		for rest := b.Records; len(rest) > 0; {
			var r kmsg.Record
			testkit.Must(t, r.ReadFrom(rest))
			text := fmt.Sprintf("%d@%d %s=%s", b.FirstOffset+int64(r.OffsetDelta), b.FirstTimestamp+r.TimestampDelta64, nullable(r.Key), nullable(r.Value))
			for _, h := range r.Headers {
				text += " " + h.Key + ":" + nullable(h.Value)
			}
			records, rest = append(records, text), rest[kbin.VarintLen(r.Length)+int(r.Length):]
		}
	}
	return "[" + strings.Join(records, "; ") + "]"
}

func nullable(b []byte) string {
	if b == nil {
		return "null"
	}
	return fmt.Sprintf("%.8q", b)
}
