package felix

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

// runSimCommand runs a command line, checks its exit status, and checks that its output matches each pattern.
func runSimCommand(t *testing.T, c *simcluster.Cluster, args string, status int, patterns ...string) {
	t.Helper()
	cmd := startSimCommand(t, c, simcluster.ClientHost, args)
	got, output := <-cmd.status, ""
	if output = cmd.out.String() + cmd.err.String(); got != status {
		t.Errorf("felix %s: status %d, want %d\n%s", args, got, status, output)
	}
	for _, pattern := range patterns {
		if !regexp.MustCompile(pattern).MatchString(output) {
			t.Errorf("felix %s: no %q in\n%s", args, pattern, output)
		}
	}
}

// groupLeaders creates the group "g" and returns the broker of each of its shards.
func groupLeaders(t *testing.T, c *simcluster.Cluster, g *client.Group, cfg client.GroupConfig) (leaders []*simcluster.Node) {
	t.Helper()
	testkit.Retry(t, "the group is created", time.Second, func(ctx context.Context) error {
		_, err := g.Configure(ctx, cfg)
		return err
	})
	nodes := c.Nodes()
	list, err := nodes[0].Admin().ConsumerGroups(t.Context(), admin.ConsumerGroupQuery{Tenant: simcluster.Tenant})
	testkit.Must(t, err)
	for _, shard := range list.Groups[0].Shards {
		leaders = append(leaders, nodes[slices.IndexFunc(nodes, func(n *simcluster.Node) bool { return n.Name == shard.Broker })])
	}
	return leaders
}

func TestPubWithIDStoresEachRecordOnceAcrossALeaderKill(t *testing.T) {
	testkit.Long(t)
	testkit.Simulate(t, func(t *testing.T) {
		c, s := simcluster.Start(t, 3), client.Stream{Namespace: "default", Name: "s"}
		runSimCommand(t, c, "stream create s --durability Quorum", 0)
		leader := groupLeaders(t, c, c.Nodes()[0].Client().Group(s, "g"), client.GroupConfig{})[0]
		var records []string
		for i := range 100 {
			records = append(records, fmt.Sprint(i))
		}
		args := "pub s --id run1 --rate 40 " + strings.Join(records, " ")
		pub := startSimCommand(t, c, simcluster.ClientHost, args)
		time.Sleep(time.Second)
		leader.Kill()
		pub.expect(t, time.Minute, 0, "")
		leader.Start()
		time.Sleep(5 * time.Second)
		runSimCommand(t, c, args, 0)
		startSimCommand(t, c, simcluster.ClientHost, "sub s --from earliest --to-end").expect(t, time.Minute, 0, strings.Join(records, "\n")+"\n")
	})
}

func TestGroupCommandsContinuePastAnUnavailableShard(t *testing.T) {
	testkit.Raced(t)
	testkit.Long(t)
	testkit.Simulate(t, func(t *testing.T) {
		ctx, c, s := t.Context(), simcluster.Start(t, 3), client.Stream{Namespace: "default", Name: "s"}
		runSimCommand(t, c, "stream create s --durability Durable --shards 3", 0)
		records := c.Nodes()[0].Client()
		g := records.Group(s, "g")
		leaders := groupLeaders(t, c, g, client.GroupConfig{})
		for key := range 30 {
			_, err := records.Publish(ctx, s, client.Message{Key: fmt.Append(nil, key)})
			testkit.Must(t, err)
		}
		for shard := range uint32(3) {
			claimed, err := g.Poll(ctx, shard, client.PollOptions{})
			testkit.Must(t, err)
			testkit.Must(t, g.DeadLetter(ctx, claimed[0]))
		}
		down := slices.IndexFunc(leaders, func(n *simcluster.Node) bool { return n != c.Nodes()[0] }) // not the last shard
		leaders[down].Kill()
		unavailable := fmt.Sprintf("shard %d is unavailable", down)
		runSimCommand(t, c, "group describe s g", 1, unavailable, `(?m)^ *2 +\d+ `, "Policy: unordered")
		runSimCommand(t, c, "group dead-letters s g", 1, unavailable, `(?m)^ *2 +0 .*gave up`)
		runSimCommand(t, c, "group redrive s g --all", 1, "redrove 2 dead letters, but "+unavailable)
		runSimCommand(t, c, "group delete s g", 1, "deleted the group on 2 shards.*"+unavailable)
	})
}

func TestSubTimeoutDoesNotShowAnUnavailableShardAsEmpty(t *testing.T) {
	testkit.Long(t)
	testkit.Simulate(t, func(t *testing.T) {
		c, s := simcluster.Start(t, 3), client.Stream{Namespace: "default", Name: "s"}
		runSimCommand(t, c, "stream create s --durability Durable --shards 3", 0)
		leaders := groupLeaders(t, c, c.Nodes()[0].Client().Group(s, "g"), client.GroupConfig{})
		runSimCommand(t, c, "sub s --timeout 1ns", 0, "did not open within")
		down := slices.IndexFunc(leaders, func(n *simcluster.Node) bool { return n != c.Nodes()[0] })
		leaders[down].Kill()
		for _, after := range []time.Duration{0, time.Minute} {
			time.Sleep(after)
			for _, flags := range []string{
				"", fmt.Sprint(" --shard ", down),
				" --group g --token " + c.Mint("group.consume:group:dev/default/s/g"),
				" --key-prefix k --token " + c.Mint("stream.read:key:dev/default/s/k*"),
			} {
				runSimCommand(t, c, "sub s --quiet --timeout 1s"+flags, 1, "did not open within 1s: ")
			}
		}
		runSimCommand(t, c, "sub s --timeout 1s --group g", 1, "1 of 3 shards did not open within 1s: ")
		runSimCommand(t, c, fmt.Sprint("sub s --timeout 1ns --shard ", (down+1)%3), 0, "did not open within")
	})
}

// The first poll waits a second for the dial of the leader, and then goes through another broker.
func TestGroupTimeoutLeavesNoBacklogBehindAnUnreachableLeader(t *testing.T) {
	testkit.Long(t)
	for _, shards := range []int{1, 3} { // with three, the other shards deliver before the timeout
		testkit.Simulate(t, func(t *testing.T) {
			c, s := simcluster.Start(t, 3), client.Stream{Namespace: "default", Name: "s"}
			runSimCommand(t, c, fmt.Sprint("stream create s --durability Quorum --shards ", shards), 0)
			leader := groupLeaders(t, c, c.Nodes()[0].Client().Group(s, "g"), client.GroupConfig{})[0]
			runSimCommand(t, c, "pub s --key-separator = a=1 b=1 c=1 d=1 e=1 f=1 g=1 h=1 i=1 j=1", 0)
			c.Net.Cut(simcluster.ClientHost, leader.Name)
			follower := c.Nodes()[(slices.Index(c.Nodes(), leader)+1)%3]
			sub := startSimCommand(t, c, simcluster.ClientHost, "sub s --group g --timeout 500ms --addr "+follower.Config.Listen)
			sub.expect(t, time.Minute, 0, strings.Repeat("1\n", 10), "trying once more")
		})
	}
}

func TestKafkaGroupIsDescribedWithItsLostRecords(t *testing.T) {
	group := &admin.ConsumerGroup{Shards: []admin.ConsumerGroupShard{{Committed: 9, Tail: 9, Lost: 7}}}
	for format, want := range map[string]string{"table": `LOST *\n.* 7 *\n`, "json": `"lost": ?7`} {
		var out strings.Builder
		g := selectedGroup{app: &app{env: Env{Stdout: &out}}, shards: []uint32{0}}
		if err := g.describeKafkaGroup(format, group); err != nil || !regexp.MustCompile(want).MatchString(out.String()) {
			t.Errorf("describe as %s: got %q and %v, want %q", format, out.String(), err, want)
		}
	}
}

func TestKafkaGroupIsDescribedWithoutWaitingForAnUnavailableShard(t *testing.T) {
	testkit.Raced(t)
	testkit.Long(t)
	testkit.Simulate(t, func(t *testing.T) {
		c, s := simcluster.Start(t, 3), client.Stream{Namespace: "default", Name: "s"}
		runSimCommand(t, c, "stream create s --durability Durable --shards 3", 0)
		records := c.Nodes()[0].Client()
		leaders := groupLeaders(t, c, records.Group(s, "g"), client.GroupConfig{})
		for shard := range uint32(3) {
			ref := wire.GroupRef{StreamRef: wire.StreamRef{TenantID: simcluster.Tenant, Namespace: s.Namespace, Stream: s.Name}, Shard: shard, Group: "billing"}
			testkit.Retry(t, "the offset is committed", time.Second, func(ctx context.Context) error {
				_, err := records.Request(ctx, &wire.KafkaOffsetCommit{GroupRef: ref}, nil)
				return err
			})
		}
		runSimCommand(t, c, "group delete s kafka:billing", 1, `^felix: 'felix group' only .* use Kafka's tools to reset or delete them\n$`)
		runSimCommand(t, c, "group describe s kafka:typo", 1, `"kafka:typo" not found.*felix group list`)
		down := slices.IndexFunc(leaders, func(n *simcluster.Node) bool { return n != c.Nodes()[0] }) // not the last shard
		leaders[down].Kill()
		began, unavailable := time.Now(), fmt.Sprintf("shard %d is unavailable", down)
		runSimCommand(t, c, "group list s", 0, "kafka:billing")
		listTime := time.Since(began)
		runSimCommand(t, c, "group describe s kafka:billing", 1, unavailable, `(?m)^ *2 +\d+ `)
		if took := time.Since(began) - listTime; took > listTime+time.Second {
			t.Errorf("describing took %v, and listing %v", took, listTime)
		}
		runSimCommand(t, c, "group describe s billing", 1, unavailable, `(?m)^ *2 +\d+ `)
		runSimCommand(t, c, fmt.Sprint("group describe s kafka:billing --shard ", down), 1, unavailable)
		runSimCommand(t, c, "group describe s kafka:typo", 1, "some shards are unavailable")
	})
}

func TestGroupCommandsExplainFailedRecords(t *testing.T) {
	testkit.Raced(t)
	testkit.Long(t)
	testkit.Simulate(t, func(t *testing.T) {
		c, s := simcluster.New(t, 1), client.Stream{Namespace: "default", Name: "s"}
		n := c.AddStandalone("n1").Start()
		records := n.Client(func(c *client.Config) { c.Transport = client.TransportTCP })
		runSimCommand(t, c, "stream create s", 0)
		runSimCommand(t, c, "group create s g --ordered --backoff 1h", 0)
		runSimCommand(t, c, "group retries s g", 0, "no failing records")
		runSimCommand(t, c, "pub s --key alice 1 2 3", 0)
		_, err := records.Publish(t.Context(), s, client.Message{Payload: make([]byte, 9<<20)})
		testkit.Must(t, err)
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		testkit.Must(t, records.Consume(ctx, s, "g", client.ConsumeConfig{}, func(_ context.Context, d client.Delivery) error {
			if d.Offset == 3 {
				return client.GiveUp(nil)
			}
			return errors.New("no database")
		}))
		runSimCommand(t, c, "group retries s g", 0, `0 +0 +alice +1/15 +2 +\d{4}-\S+ +no database`)
		runSimCommand(t, c, "group dead-letters s g", 0, `\(9.* too large to copy`)
	})
}

func TestBrokerCrashIsNotBlamedOnTheClient(t *testing.T) {
	testkit.Raced(t)
	testkit.Long(t)
	testkit.Simulate(t, func(t *testing.T) {
		c, s := simcluster.Start(t, 3), client.Stream{Namespace: "default", Name: "s"}
		runSimCommand(t, c, "stream create s --durability Durable", 0)
		owner := groupLeaders(t, c, c.Nodes()[0].Client().Group(s, "g"), client.GroupConfig{})[0]
		sub := startSimCommand(t, c, simcluster.ClientHost, "sub s --no-resume")
		pub := startSimCommand(t, c, simcluster.ClientHost, "pub s --rate 40"+strings.Repeat(" x", 100))
		time.Sleep(time.Second)
		owner.Kill()
		for _, cmd := range []*simCommand{sub, pub} {
			if status, text := <-cmd.status, cmd.err.String(); status != 1 || !strings.Contains(text, "connection lost: broker") {
				t.Errorf("felix %.20s: status %d: %s", cmd.args, status, text)
			}
		}
	})
}

func TestPubReportsWhyItRetries(t *testing.T) {
	testkit.Raced(t)
	testkit.Simulate(t, func(t *testing.T) {
		c := simcluster.New(t, testkit.Seed(t))
		n := c.AddStandalone("n1").Start()
		runSimCommand(t, c, "stream create s", 0)
		n.Disk().SetFree(0)
		time.Sleep(time.Minute)
		pub := startSimCommand(t, c, simcluster.ClientHost, "pub s --id a x")
		quiet := startSimCommand(t, c, simcluster.ClientHost, "pub s --id b --quiet x")
		time.Sleep(2 * time.Second)
		if got := pub.err.String(); !regexp.MustCompile(`^# retrying: one attempt failed: the disk is full.*\n$`).MatchString(got) {
			t.Errorf("standard error after 2s: %q", got)
		}
		time.Sleep(5 * time.Second)
		n.Disk().SetFree(1 << 40)
		pub.expect(t, time.Minute, 0, "", "retrying", "published 1 record")
		if quiet.expect(t, time.Minute, 0, ""); quiet.err.String() != "" {
			t.Errorf("standard error with --quiet: %q", quiet.err.String())
		}
	})
}

func TestLeaderlessShardIsNotDescribedAsEmpty(t *testing.T) {
	testkit.Long(t)
	testkit.Simulate(t, func(t *testing.T) {
		c := simcluster.Start(t, 3)
		runSimCommand(t, c, "stream create s --durability Quorum", 0)
		c.Nodes()[1].Kill()
		c.Nodes()[2].Kill()
		time.Sleep(10 * time.Second)
		runSimCommand(t, c, "stream describe s", 0, `unknown: Raft group \d+ has no leader`)
	})
}
