//go:build kafka

package kafka

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"sigs.k8s.io/yaml"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/cli/devcluster"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/proc"
)

const felix = "../../../bin/felix"

type brokerProcess struct {
	*proc.Process

	args []string
}

// serve runs `felix serve` until the test ends or kills it.
func serve(t *testing.T, args ...string) brokerProcess {
	t.Helper()
	return brokerProcess{proc.Runner{}.Start(t, felix, append([]string{"serve"}, args...)...), args}
}

func run(ctx context.Context, input, program string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	return proc.Runner{Stdin: strings.NewReader(input)}.Try(ctx, program, args...)
}

// kcat holds the arguments that connect to a deployment.
type kcat []string

func (k kcat) try(ctx context.Context, input string, args ...string) (string, error) {
	return run(ctx, input, "kcat", slices.Concat(k, args)...)
}

func (k kcat) run(t *testing.T, input string, args ...string) string {
	t.Helper()
	out, err := k.try(t.Context(), input, args...)
	testkit.Must(t, err)
	return out
}

func (k kcat) await(t *testing.T, metadata string) {
	t.Helper()
	testkit.Retry(t, "the metadata lists "+metadata, 100*time.Millisecond, func(ctx context.Context) error {
		out, err := k.try(ctx, "", "-L")
		if err == nil && !strings.Contains(out, metadata) {
			err = fmt.Errorf("got %s", out)
		}
		return err
	})
}

func equal(t *testing.T, what, got, want string) {
	t.Helper()
	if got != want {
		t.Fatalf("%s:\ngot  %.2000q\nwant %.2000q", what, got, want)
	}
}

func TestDevelopmentBroker(t *testing.T) {
	t.Parallel()
	addr, dir := testkit.FreeAddr(t), t.TempDir()
	serve(t, "--dev", "--data", dir, "--listen", testkit.FreeAddr(t), "--admin", testkit.FreeAddr(t), "--kafka", addr)
	k := kcat{"-b", addr}
	k.await(t, `topic "demo"`)

	var want string
	for _, codec := range []string{"none", "gzip", "snappy", "lz4", "zstd"} {
		value := strings.Repeat(codec, 100)
		k.run(t, "k:"+value+"\ndeleted:\n", "-P", "-t", "orders", "-K:", "-Z", "-z", codec, "-H", "h=1", "-H", "h=2", "-X", "enable.idempotence=true")
		want += "k " + value + " h=1,h=2\ndeleted NULL h=1,h=2\n"
	}
	equal(t, "records", k.run(t, "", "-C", "-t", "orders", "-e", "-Z", "-X", "check.crcs=true", "-f", `%k %s %h\n`), want)
	equal(t, "last record", k.run(t, "", "-C", "-t", "orders", "-e", "-o", "-1", "-f", `%o`), "9")
	equal(t, "offset for a time", k.run(t, "", "-Q", "-t", "orders:0:1"), "orders [0] offset 0\n")

	group := []string{"-G", "billing", "-e", "-X", "auto.offset.reset=earliest", "-f", `%o `, "orders"}
	equal(t, "offsets of a new group", k.run(t, "", group...), "0 1 2 3 4 5 6 7 8 9 ")
	k.run(t, "more\n", "-P", "-t", "orders")
	equal(t, "offsets after the group's commit", k.run(t, "", group...), "10 ")

	_, err := k.try(t.Context(), "a\n", "-P", "-t", "orders", "-X", "transactional.id=tx")
	if err == nil || !strings.Contains(err.Error(), "does not support transactions") {
		t.Errorf("a transactional producer ended with %v", err)
	}
}

// contextSettings is part of the command line's context file.
type contextSettings struct {
	Addr  string `json:"addr"`
	Admin string `json:"admin"`
	Token string `json:"token"`
}

func readContext(t *testing.T, file string) (s contextSettings) {
	t.Helper()
	testkit.Must(t, yaml.Unmarshal(testkit.ReadFile(t, file), &s))
	return s
}

// testCluster is three brokers with TLS and SASL.
type testCluster struct {
	addrs               []string // of the Kafka listeners
	urls                []string // of the HTTP data API
	admins              []string
	brokers             []brokerProcess
	caFile, contextFile string
	token               string
	kcat                kcat
}

func rackOf(broker int) string { return fmt.Sprint("rack-", broker) }

// startTestCluster returns when the cluster has a Quorum stream "orders" with three shards. Each broker gets the
// flags.
func startTestCluster(t *testing.T, flags ...string) testCluster {
	t.Helper()
	files, err := devcluster.Prepare(t.Context(), devcluster.Config{Dir: t.TempDir(), FreePorts: true})
	testkit.Must(t, err)
	var addrs, urls, admins []string
	var brokers []brokerProcess
	for i, b := range files.Brokers {
		admins = append(admins, b.Admin)
		listen, httpAddr := testkit.FreeAddr(t), testkit.FreeAddr(t)
		addrs = append(addrs, strings.Replace(listen, "127.0.0.1", "localhost", 1)) // the only name in the cluster's certificate
		urls = append(urls, strings.Replace(httpAddr, "127.0.0.1", "https://localhost", 1))
		args := []string{"--config", b.ConfigFile(), "--zone", rackOf(i), "--kafka", listen, "--kafka-advertise", addrs[i], "--http", httpAddr}
		brokers = append(brokers, serve(t, append(args, flags...)...))
	}
	k := kcat{
		"-b", strings.Join(addrs, ","), "-X", "security.protocol=SASL_SSL", "-X", "ssl.ca.location=" + files.CAFile,
		"-X", "broker.address.family=v4", "-X", "sasl.mechanism=PLAIN", "-X", "sasl.username=dev", "-X", "sasl.password=" + files.Token,
	}
	k.await(t, "3 brokers")
	api := &admin.Client{BaseURL: "http://" + admins[0], Token: files.Token}
	testkit.Retry(t, "every group has three voters", 100*time.Millisecond, func(ctx context.Context) error {
		s, err := api.ClusterStatus(ctx)
		for _, g := range s.Groups {
			if g.Next != "" || len(g.Target) < 3 {
				return fmt.Errorf("got group %+v", g)
			}
		}
		return err
	})
	spec := admin.StreamSpec{Name: admin.Name{Tenant: "dev", Stream: "orders"}, Shards: 3, Durability: "Quorum"}
	_, _, err = api.CreateStream(t.Context(), spec, "")
	testkit.Must(t, err)
	return testCluster{addrs, urls, admins, brokers, files.CAFile, files.ContextFile, files.Token, k}
}

func TestConsumerReadsHealthyPartitionsWhileAShardIsDown(t *testing.T) {
	t.Parallel()
	const shards = 24
	c := startTestCluster(t)
	api := &admin.Client{BaseURL: "http://" + c.admins[0], Token: c.token}
	st, _, err := api.CreateStream(t.Context(), admin.StreamSpec{Name: admin.Name{Tenant: "dev", Stream: "single"}, Shards: shards, Durability: "Durable"}, "")
	testkit.Must(t, err)
	status, err := api.ClusterStatus(t.Context())
	testkit.Must(t, err)
	var want []string
	for i, shard := range st.Shards {
		c.kcat.run(t, fmt.Sprintln(i), "-P", "-t", "single", "-p", strconv.Itoa(i))
		if shard.Owner != status.Brokers[2].Node {
			want = append(want, strconv.Itoa(i))
		}
	}
	c.brokers[2].Kill()
	c.kcat[1] = c.addrs[0]
	c.kcat.await(t, "2 brokers") // a running broker is now the advertised leader of the unavailable shards
	got := strings.Fields(c.kcat.run(t, "", "-C", "-E", "-t", "single", "-c", strconv.Itoa(len(want))))
	slices.Sort(got)
	slices.Sort(want)
	equal(t, "records", strings.Join(got, " "), strings.Join(want, " "))
}

func TestClusterWithTLSAndSASL(t *testing.T) {
	t.Parallel()
	c := startTestCluster(t)
	k := c.kcat
	var want, consumed []string
	for round := range 2 {
		var input strings.Builder
		for i := range 300 {
			want = append(want, fmt.Sprintf("%d-%03d", round, i))
			fmt.Fprintf(&input, "%d:%s\n", i, want[len(want)-1])
		}
		k.run(t, input.String(), "-P", "-E", "-t", "orders", "-K:", "-X", "enable.idempotence=true")
		consumed = append(consumed, strings.Fields(k.run(t, "", "-G", "billing", "-E", "-e", "-X", "auto.offset.reset=earliest", "orders"))...)
		c.brokers[0].Kill() // after the first round
	}
	slices.Sort(consumed)
	equal(t, "records of the group", strings.Join(consumed, " "), strings.Join(want, " "))
	got := strings.Fields(k.run(t, "", "-C", "-E", "-t", "orders", "-e"))
	slices.Sort(got)
	equal(t, "records", strings.Join(got, " "), strings.Join(want, " "))

	k[1] = c.addrs[1] // only a running broker, because the client could spend its whole timeout on the killed one
	if _, err := k.try(t.Context(), "", "-L", "-m", "2", "-X", "sasl.password=wrong"); err == nil || !strings.Contains(err.Error(), "the token is not valid") {
		t.Errorf("a client with a wrong token ended with %v", err)
	}
}
