package sim

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

// scenario is a fixed sequence of failures, on brokers with default limits and a Quorum stream in each group.
type scenario struct {
	*simcluster.Cluster

	t         *testing.T
	streams   []string
	published int // to each stream
}

func runScenario(t *testing.T, brokers, groups int, test func(*scenario)) {
	t.Helper()
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		s := &scenario{Cluster: simcluster.Start(t, brokers, func(cfg *broker.Config) { cfg.Cluster.Groups = groups }), t: t}
		for i := range groups {
			s.streams = append(s.streams, fmt.Sprint("s", i))
			s.create(s.streams[i])
		}
		s.publish(100)
		s.AwaitInSync()
		test(s)
		s.verify()
	})
}

func (s *scenario) running() []*simcluster.Node {
	return slices.DeleteFunc(s.Members(), func(n *simcluster.Node) bool { return !n.Running() })
}

// administer repeats a request at the running brokers until one succeeds.
func (s *scenario) administer(what string, request func(context.Context, *admin.Client) error) {
	s.t.Helper()
	attempt := 0
	testkit.Retry(s.t, what, 200*time.Millisecond, func(ctx context.Context) error {
		attempt++
		return request(ctx, s.running()[attempt%len(s.running())].Admin())
	})
}

func (s *scenario) create(stream string) {
	s.administer("create a stream", func(ctx context.Context, a *admin.Client) error {
		_, _, err := a.CreateStream(ctx, admin.StreamSpec{Name: adminName(stream), Durability: "Quorum"}, "")
		return err
	})
}

func (s *scenario) drain(n *simcluster.Node) {
	s.administer("drain "+n.Name, func(ctx context.Context, a *admin.Client) error { return a.DrainBroker(ctx, n.Name, "") })
}

// group waits until group 1 has a leader and satisfies a condition.
func (s *scenario) group(ok func(admin.ClusterGroup) bool) (g admin.ClusterGroup) {
	s.t.Helper()
	s.administer("wait for group 1", func(ctx context.Context, a *admin.Client) error {
		status, err := a.ClusterStatus(ctx)
		if err != nil {
			return err
		}
		if g = status.Groups[1]; g.Leader == "" || !ok(g) {
			return fmt.Errorf("it is %+v", g)
		}
		return nil
	})
	return g
}

func onTarget(g admin.ClusterGroup) bool {
	return len(g.Members) == len(g.Target) &&
		!slices.ContainsFunc(g.Members, func(m admin.ClusterMember) bool { return !m.Voter || !slices.Contains(g.Target, m.Node) })
}

func (s *scenario) send(stream string, n int, payload func(i int) []byte) {
	s.t.Helper()
	c := s.Dial(s.running(), func(cfg *client.Config) { cfg.Transport = client.TransportTCP })
	p, err := c.NewPublisher(clientName(stream), client.PublisherConfig{Idempotent: true})
	testkit.Must(s.t, err)
	pending := make([]*client.Pending, n)
	for i := range pending {
		pending[i], err = p.Publish(s.t.Context(), client.Message{Payload: payload(i)})
		testkit.Must(s.t, err)
	}
	for _, record := range pending {
		_, err := record.Wait(s.t.Context())
		testkit.Must(s.t, err)
	}
	testkit.Must(s.t, c.Close())
}

func (s *scenario) publish(n int) {
	s.t.Helper()
	for _, stream := range s.streams {
		s.send(stream, n, func(i int) []byte { return fmt.Append(nil, s.published+i) })
	}
	s.published += n
}

// verify requires each stream to accept a record and to have all earlier ones.
func (s *scenario) verify() {
	s.publish(1)
	ctx, cancel := context.WithTimeout(s.t.Context(), testkit.Timeout)
	defer cancel()
	c := s.Dial(s.running())
	for _, stream := range s.streams {
		sub, err := c.Subscribe(ctx, clientName(stream), client.SubscribeConfig{Start: client.Earliest()})
		testkit.Must(s.t, err)
		for i := range s.published {
			if e, err := sub.Next(ctx); err != nil || string(e.Payload) != fmt.Sprint(i) {
				s.t.Fatalf("record %d of %d in %s: %q, %v", i, s.published, stream, e.Payload, err)
			}
		}
	}
}

// moveWithoutOneVoter moves a replica while another is down, and then kills the leader and starts that replica.
func (s *scenario) moveWithoutOneVoter() (leader *simcluster.Node) {
	g := s.group(onTarget)
	followers := slices.DeleteFunc(slices.Clone(g.Target), func(n string) bool { return n == g.Leader })
	spare := slices.DeleteFunc(names(s.Members()), func(n string) bool { return slices.Contains(g.Target, n) })[0]
	stale := s.Node(followers[0])
	stale.Stop()
	s.administer("move a replica", func(ctx context.Context, a *admin.Client) error {
		return a.MoveReplica(ctx, 1, followers[1], spare, "")
	})
	g = s.group(func(g admin.ClusterGroup) bool { return onTarget(g) && slices.Contains(g.Target, spare) })
	s.publish(1000)
	time.Sleep(time.Second) // the old replica is deleted
	leader = s.Node(g.Leader)
	leader.Kill()
	stale.Launch()
	return leader
}

func TestLeaderIsLostAfterAReplicaMove(t *testing.T) {
	runScenario(t, 4, 1, func(s *scenario) { s.moveWithoutOneVoter() })
}

func TestLostLeaderIsDrainedAfterAReplicaMove(t *testing.T) {
	runScenario(t, 4, 1, func(s *scenario) {
		s.drain(s.moveWithoutOneVoter())
		s.group(onTarget)
	})
}

func TestBrokerIsReplacedWhileAnotherIsDown(t *testing.T) {
	testkit.Long(t)
	runScenario(t, 3, 8, func(s *scenario) {
		s.Node("n3").Stop()
		s.Add("n4").Start()
		time.Sleep(30 * time.Second) // the replicas are rebalanced
		s.publish(1000)
		s.Node("n1").Kill()
		s.Node("n3").Start()
		s.drain(s.Node("n1"))
		s.administer("remove n1", func(ctx context.Context, a *admin.Client) error { return a.RemoveBroker(ctx, "n1", false, "") })
		s.AwaitInSync()
	})
}

func TestFollowerCatchesUpAfterAFullDisk(t *testing.T) {
	testkit.Long(t)
	runScenario(t, 3, 2, func(s *scenario) {
		busy := s.streams[1] // the other stream's group stays quiet
		s.streams = s.streams[:1]
		s.send(busy, 70, func(int) []byte { return make([]byte, 1<<20) })
		s.AwaitInSync()
		leader := s.group(onTarget).Leader
		follower := s.Members()[slices.IndexFunc(s.Members(), func(n *simcluster.Node) bool { return n.Name != leader })]
		for range 100 {
			follower.Disk().SetFree(0)
			s.publish(1)
			time.Sleep(200 * time.Millisecond)
		}
		follower.Disk().Heal()
		began := time.Now()
		s.AwaitInSync()
		testkit.TimeLimit(s.t, "catching up", time.Since(began), 5*time.Second)
	})
}
