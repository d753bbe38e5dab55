//go:build kafka && kafkapeers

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
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/proc"
	"felix.dev/felix/internal/testkit/ssetest"
)

var ordersName = admin.Name{Tenant: "dev", Namespace: "default", Stream: "orders"}

var ordersStream = client.Stream{Namespace: ordersName.Namespace, Name: ordersName.Stream}

// keyRecord is a record in the JSON form of the CLI and the HTTP API.
type keyRecord struct {
	Key, Payload string
	Null         bool
}

func (r keyRecord) applyTo(table map[string]string) {
	if table[r.Key] = r.Payload; r.Null {
		delete(table, r.Key)
	}
}

// mixedClients writes the same keys with four clients, which use three hashes.
type mixedClients struct {
	testCluster

	t         *testing.T
	via       int // a running broker
	native    *client.Client
	http      *http.Client
	java      *proc.Process // runs throughout, and so can have an outdated partition count
	javaInput io.Writer

	shards uint32
	want   map[string]string // the last acknowledged values
	marker string            // the payload of every shard's last record
}

func TestMixedClientsEndAtTheLastWrite(t *testing.T) {
	m := startMixedClients(t)
	second := admin.Duration(time.Second)
	m.update(admin.StreamChange{Compaction: &admin.Compaction{Enabled: true, MaxLag: second, TombstoneLifetime: second}})
	m.writeRound(0)
	m.checkReplays("mixed writes")

	m.shards = 5
	m.update(admin.StreamChange{Shards: &m.shards})
	m.writeRound(1)
	m.killLeader()
	m.writeRound(2)
	m.checkReplays("added shards and a leader kill")

	m.awaitPurge()
	m.checkReplays("expired tombstones")
}

func startMixedClients(t *testing.T) *mixedClients {
	m := &mixedClients{testCluster: startTestCluster(t), t: t, shards: 3, want: map[string]string{}}
	input, output, err := os.Pipe()
	testkit.Must(t, err)
	defer input.Close()
	t.Cleanup(func() { output.Close() })
	m.java, m.javaInput = proc.Runner{Stdin: input}.Start(t, "java", append(java("kafka-3", "Keys"), m.javaSettings()...)...), output

	addrs := strings.Split(readContext(t, m.contextFile).Addr, ",")
	m.native, err = client.Dial(t.Context(), client.Config{Addrs: addrs, Tenant: "dev", Token: m.token, CAFile: m.caFile, Transport: client.TransportTCP})
	testkit.Must(t, err)
	t.Cleanup(func() { m.native.Close() })
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(testkit.ReadFile(t, m.caFile))
	m.http = &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}}, Timeout: testkit.Timeout}
	return m
}

func (m *mixedClients) admin() *admin.Client {
	return &admin.Client{BaseURL: "http://" + m.admins[m.via], Token: m.token}
}

func (m *mixedClients) update(change admin.StreamChange) {
	_, err := m.admin().UpdateStream(m.t.Context(), ordersName, change)
	testkit.Must(m.t, err)
}

func (m *mixedClients) killLeader() {
	status, err := m.admin().ClusterStatus(m.t.Context())
	testkit.Must(m.t, err)
	victim := -1
	testkit.Eventually(m.t, "shard 0 has a leader", func() bool {
		st, err := m.admin().Stream(m.t.Context(), ordersName)
		testkit.Must(m.t, err)
		victim = slices.IndexFunc(status.Brokers, func(b admin.ClusterBroker) bool { return b.Node == st.Shards[0].Leader })
		return victim >= 0
	})
	m.brokers[victim].Kill()
	m.via = (victim + 1) % len(m.brokers)
	m.kcat[1] = m.addrs[m.via]
}

// writeRound lets the clients write in turn. Each turn omits two more keys, so each client writes the last value of one
// key and the last tombstone of another. The next round leaves those keys alone.
func (m *mixedClients) writeRound(round int) {
	const keys = 24
	writers := []func([]keyRecord){m.writeKcat, m.writeGo, m.writeJava, m.writeHTTP}
	for i := range writers {
		turn := round*len(writers) + i
		var records []keyRecord
		for key := 2 * turn; key < keys; key++ {
			r := keyRecord{Key: fmt.Sprint("key-", key), Null: key == 2*turn || key == 2*turn+5}
			if !r.Null {
				r.Payload = fmt.Sprint("turn-", turn)
			}
			r.applyTo(m.want)
			records = append(records, r)
		}
		writers[(round+i)%len(writers)](records)
	}
}

func keyLines(records []keyRecord) string {
	var lines strings.Builder
	for _, r := range records {
		fmt.Fprintf(&lines, "%s:%s\n", r.Key, r.Payload)
	}
	return lines.String()
}

func (m *mixedClients) writeKcat(records []keyRecord) {
	m.kcat.run(m.t, keyLines(records), "-P", "-E", "-t", "orders", "-K:", "-Z", "-X", "enable.idempotence=true")
}

func (m *mixedClients) writeJava(records []keyRecord) {
	lines := keyLines(records)
	_, err := io.WriteString(m.javaInput, lines)
	testkit.Must(m.t, err)
	testkit.Eventually(m.t, "the Java client's records are acknowledged", func() bool {
		m.java.RequireRunning(m.t)
		return strings.HasSuffix(m.java.Stdout(), lines)
	})
}

func (m *mixedClients) writeGo(records []keyRecord) {
	p, err := m.native.NewPublisher(ordersStream, client.PublisherConfig{Idempotent: true})
	testkit.Must(m.t, err)
	for _, r := range records {
		_, err := p.Publish(m.t.Context(), client.Message{Key: []byte(r.Key), Payload: []byte(r.Payload), Tombstone: r.Null})
		testkit.Must(m.t, err)
	}
	testkit.Must(m.t, p.Flush(m.t.Context()))
}

func (m *mixedClients) writeHTTP(records []keyRecord) {
	for _, r := range records {
		m.request(http.MethodPost, fmt.Sprintf("records?key=%s&tombstone=%t", r.Key, r.Null), r.Payload).Close()
	}
}

// request returns the body of a successful response. It retries after status 503, with which nothing was written.
func (m *mixedClients) request(method, path, body string) (result io.ReadCloser) {
	testkit.Retry(m.t, method+" "+path, 100*time.Millisecond, func(context.Context) error {
		request, err := http.NewRequestWithContext(m.t.Context(), method, m.urls[m.via]+"/v1/streams/dev/default/orders/"+path, strings.NewReader(body))
		testkit.Must(m.t, err)
		request.Header.Set("Authorization", "Bearer "+m.token)
		response, err := m.http.Do(request)
		testkit.Must(m.t, err)
		if result = response.Body; response.StatusCode == http.StatusOK {
			return nil
		}
		defer response.Body.Close()
		text, _ := io.ReadAll(result)
		if response.StatusCode != http.StatusServiceUnavailable {
			m.t.Fatalf("%s %s: got %s %s, want status 200", method, path, response.Status, text)
		}
		return errors.New(string(text))
	})
	return result
}

// mark ends each shard with a record without a key, by which a subscriber recognizes the end of its replay.
func (m *mixedClients) mark(marker string) {
	m.marker = marker
	for shard := range m.shards {
		m.kcat.run(m.t, marker+"\n", "-P", "-E", "-t", "orders", "-p", fmt.Sprint(shard), "-X", "enable.idempotence=true")
	}
}

// awaitPurge appends to every shard a tombstone that deletes nothing, and waits until those have been purged.
func (m *mixedClients) awaitPurge() {
	const probes = 50 // enough to reach every shard
	var records []keyRecord
	for i := range probes {
		records = append(records, keyRecord{Key: fmt.Sprint("probe-", i), Null: true})
	}
	m.writeGo(records)
	m.mark("probed")
	testkit.Retry(m.t, "the tombstones are purged", 500*time.Millisecond, func(context.Context) error {
		if left := slices.DeleteFunc(m.replayGo(), func(r keyRecord) bool { return !slices.Contains(records, r) }); len(left) > 0 {
			return fmt.Errorf("got %v, want none", left)
		}
		return nil
	})
}

func (m *mixedClients) checkReplays(after string) {
	m.mark(after)
	for name, records := range map[string][]keyRecord{
		"Go": m.replayGo(), "the CLI": m.replayCLI(), "JavaScript": m.replayJavaScript(), "an event stream": m.replayEvents(),
	} {
		got := map[string]string{}
		for _, r := range records {
			r.applyTo(got)
		}
		delete(got, "") // the markers
		if diff := cmp.Diff(m.want, got); diff != "" {
			m.t.Errorf("replay in %s after %s (-want +got):\n%s", name, after, diff)
		}
	}
}

func (m *mixedClients) replayGo() (records []keyRecord) {
	ctx, cancel := context.WithTimeout(m.t.Context(), testkit.Timeout)
	defer cancel()
	sub, err := m.native.SubscribeAll(ctx, ordersStream, client.StreamConfig{
		SubscribeConfig: client.SubscribeConfig{Start: client.Earliest(), Metadata: true}, ToEnd: true,
	})
	testkit.Must(m.t, err)
	defer sub.Close()
	for {
		e, err := sub.Next(ctx)
		if errors.Is(err, client.ErrEndReached) {
			return records
		}
		testkit.Must(m.t, err)
		records = append(records, keyRecord{string(e.Metadata.Key), string(e.Payload), e.Metadata.Tombstone()})
	}
}

func (m *mixedClients) decode(lines string) (records []keyRecord) {
	for line := range strings.Lines(lines) {
		var r keyRecord
		testkit.Must(m.t, json.Unmarshal([]byte(line), &r))
		records = append(records, r)
	}
	return records
}

func (m *mixedClients) complete(lines string) bool {
	return strings.Count(lines, m.marker) == int(m.shards) && strings.HasSuffix(lines, "\n")
}

func (m *mixedClients) replayCLI() []keyRecord {
	return m.decode(proc.Runner{}.Run(m.t, felix, "sub", "orders", "--context", m.contextFile, "--from", "earliest", "--to-end", "--json"))
}

func (m *mixedClients) replayJavaScript() []keyRecord {
	node := proc.Runner{Env: []string{"NODE_EXTRA_CA_CERTS=" + m.caFile}}.
		Start(m.t, "node", "--experimental-websocket", "clients/replay.mjs", m.urls[m.via], m.token) // Node.js 20 needs the flag
	testkit.Eventually(m.t, "the JavaScript client reaches the end", func() bool {
		node.RequireRunning(m.t)
		return m.complete(node.Stdout())
	}, node.Stdout)
	node.Signal(m.t, os.Kill)
	return m.decode(node.Stdout())
}

func (m *mixedClients) replayEvents() []keyRecord {
	body := m.request(http.MethodGet, "events?from=earliest&format=json", "")
	defer body.Close()
	var lines strings.Builder
	for events := ssetest.NewReader(body); !m.complete(lines.String()); {
		event, err := events.Next()
		if testkit.Must(m.t, err); event.Type == "" {
			fmt.Fprintln(&lines, event.Data)
		} else if event.Type != "start" {
			m.t.Fatalf("event stream: got %+v, want a record", event)
		}
	}
	return m.decode(lines.String())
}
