package plan

import (
	"slices"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/api/resource"

	"felix.dev/felix/broker/admin"
)

func onLocalVolumes(t *testing.T, brokers int32) *simOperator {
	t.Helper()
	s := settled(t, brokers)
	s.w.useLocalVolumes(2)
	done(t, s, 10)
	return s
}

func TestSoleCopiesBlockEvictionsBeforeAnyCordon(t *testing.T) {
	for name, c := range map[string]struct {
		change  func(*simOperator)
		guarded bool
	}{
		"Durable shards":    {func(*simOperator) {}, true},
		"only replicas":     {func(s *simOperator) { s.w.useLocalVolumes(0) }, false},
		"single replicas":   {func(s *simOperator) { s.w.useLocalVolumes(0); s.w.cluster.rf = 1 }, true},
		"zonal volumes":     {func(s *simOperator) { s.w.local = false }, false},
		"whenCordoned Keep": {func(s *simOperator) { s.want.KeepCordoned = true }, false},
	} {
		s := onLocalVolumes(t, 3)
		c.change(s)
		if p := s.reconcile(100); p.InSync == c.guarded || p.Pinned != c.guarded || len(p.Drained) > 0 {
			t.Errorf("%s: evictable %t, pinned %t, released %v; want guarded %t", name, p.InSync, p.Pinned, p.Drained, c.guarded)
		}
	}
	s := onLocalVolumes(t, 3)
	if p := Next(observed(s, func(o *Observed) { unready(o, 1, time.Second, "") }), s.want); p.UnreadyEvictable || len(p.Drained) > 0 {
		t.Error("an unready pod with Durable shards is evictable, want it guarded")
	}
}

func TestEveryVolumeIsReplacedInTurn(t *testing.T) {
	for name, request := range map[string]simVolume{"drain": {shards: 2, cordoned: true, doomed: true}, "request": {shards: 2, replace: true}} {
		s := onLocalVolumes(t, 3)
		var old []string
		for _, c := range s.w.claims {
			c.simVolume, old = request, append(old, c.uid)
		}
		s.drainNodes()
		done(t, s, 300)
		shards := 0
		for ordinal, c := range s.w.claims {
			if shards += c.shards; slices.Contains(old, c.uid) {
				t.Errorf("%s: volume %d was not replaced\n%s", name, ordinal, s)
			}
		}
		if shards != 6 {
			t.Errorf("%s: %d shards remain, want 6", name, shards)
		}
	}
}

func TestUncordonWithdrawsEvacuation(t *testing.T) {
	s := onLocalVolumes(t, 3)
	c := s.w.claims[1]
	c.cordoned = true
	p, _ := s.settle(50)
	check(t, p, nil, "Draining", "felix-1 is evacuated and may be evicted")
	if !slices.Equal(p.Drained, []string{"felix-1"}) {
		t.Errorf("released pods %v, want felix-1", p.Drained)
	}
	s.w.claims[0].cordoned, s.w.spare = true, false
	check(t, s.reconcile(100), nil, "DrainBlocked!", "no free node")

	c.cordoned, s.w.claims[0].cordoned = false, false
	if p := s.reconcile(100); len(p.Drained) > 0 {
		t.Errorf("released pods after the uncordon: %v, want none", p.Drained)
	}
	s.w.step()
	done(t, s, 50)
	if s.w.claims[1] != c || c.drained || !s.w.cluster.hasReplica("felix-1") {
		t.Errorf("felix-1 is not in service on its old volume\n%s", s)
	}
}

func TestBlockedEvacuationIsReported(t *testing.T) {
	single := onLocalVolumes(t, 1)
	single.w.claims[0].cordoned = true
	check(t, single.reconcile(100), nil, "DrainBlocked!", "cordoned node", "raise spec.replicas", "whenCordoned")

	for words, change := range map[string]func(*Observed){
		"StorageClass typo does not exist": func(o *Observed) { o.MissingClass = "typo" },
		"look for a surviving copy":        func(o *Observed) { o.Cluster.LostStreams = []string{"orders"} },
		"does not fit in 1Gi": func(o *Observed) {
			o.Claims[1].Requested = resource.MustParse("5Gi")
			brokerOf(o, "felix-1").Usage = &admin.BrokerUsage{StoredBytes: 1 << 30}
		},
		"free or add capacity": func(o *Observed) {
			b := brokerOf(o, "felix-1")
			b.Draining, b.DrainBlocked = true, []string{"shard 0 of orders is blocked"}
		},
	} {
		s := onLocalVolumes(t, 3)
		s.w.claims[1].replace = true
		o := observed(s, change)
		o.Memory.Balanced = o.Now
		check(t, Next(o, s.want), nil, "DrainBlocked!", "replacing PVC data-felix-1", words)
	}
}

func TestReplacementWaitsUntilTheSizeIsAccepted(t *testing.T) {
	s := onLocalVolumes(t, 3)
	s.w.claims[1].replace = true
	p := Next(observed(s, func(o *Observed) {
		o.Claims[1].Requested, o.Claims[1].Expandable, o.Memory.Balanced = resource.MustParse("1Mi"), true, o.Now
	}), s.want)
	check(t, p, []string{"resize…"}, "Draining", "to accept the size")
}

func TestRolloutKeepsPodOnCordonedNode(t *testing.T) {
	outdated := func(o *Observed) { o.StatefulSet.UpdateRevision = "next" }
	single := onLocalVolumes(t, 1)
	single.w.claims[0].cordoned = true
	check(t, Next(observed(single, outdated), single.want), nil, "DrainBlocked!")

	s := onLocalVolumes(t, 3)
	s.w.claims[1].cordoned = true
	check(t, Next(observed(s, func(o *Observed) {
		outdated(o)
		unready(o, 1, time.Hour, "CrashLoopBackOff")
		down(o, "felix-1")
	}), s.want), nil, "DrainBlocked!", "uncordon the node")
	check(t, Next(observed(s, func(o *Observed) {
		unready(o, 1, time.Hour, "Unschedulable")
		down(o, "felix-1")
		o.Pods[1].Unplaced = true
	}), s.want), nil, "DrainBlocked!", "do not delete the node")

	s.settle(50)
	check(t, Next(observed(s, outdated), s.want), nil, "Draining!", "the rollout or scale-down waits")
}

func TestEvacuatedPodExemptsNoOtherUnreadyPod(t *testing.T) {
	s := onLocalVolumes(t, 3)
	s.w.claims[1].cordoned = true
	s.settle(50)
	p := Next(observed(s, func(o *Observed) { unready(o, 1, time.Second, "") }), s.want)
	if p.UnreadyEvictable || !slices.Equal(p.Drained, []string{"felix-1"}) {
		t.Errorf("any unready pod evictable: %t, released %v; want only felix-1", p.UnreadyEvictable, p.Drained)
	}
}

func TestEvacuatedBrokerWaitsForFreeNode(t *testing.T) {
	s := onLocalVolumes(t, 3)
	c := s.w.claims[1]
	c.cordoned, c.doomed, s.w.spare = true, true, false
	p, _ := s.settle(50)
	check(t, p, nil, "Restoring", "for a node without a broker")
	done(t, s, 100)
}

func TestRecreatedNodeLosesOnlyAnEvacuatedVolume(t *testing.T) {
	for _, evacuated := range []bool{false, true} {
		s := onLocalVolumes(t, 3)
		s.w.claims[1].cordoned = evacuated
		s.settle(50)
		p := Next(observed(s, func(o *Observed) {
			o.Claims[1].Cordoned, o.Claims[1].NodeRecreated = "", true
			unready(o, 1, time.Hour, "")
			down(o, "felix-1")
		}), s.want)
		if _, deletes := first(p).(DeleteClaim); deletes != evacuated {
			t.Errorf("evacuated %t: actions %v, want a deletion only after an evacuation", evacuated, p.Actions)
		}
	}
}

func TestPodsWithSoleCopiesAreNamed(t *testing.T) {
	s := onLocalVolumes(t, 3)
	s.w.useLocalVolumes(0)
	s.w.claims[1].shards = 1
	for name, c := range map[string]struct {
		change func(*Observed)
		want   []string
	}{
		"one Durable shard": {nil, []string{"felix-1"}},
		"a shard in transit": {func(o *Observed) {
			o.Cluster.Moves = []admin.ClusterMove{{From: "felix-1", To: "felix-2"}}
		}, []string{"felix-1", "felix-2"}},
		"an unproven evacuation": {func(o *Observed) { brokerOf(o, "felix-0").Cordoned = true }, []string{"felix-0", "felix-1"}},
		"a zonal disk":           {func(o *Observed) { o.Claims[1].NodeBound = false }, nil},
		"no status":              {func(o *Observed) { o.Cluster = nil }, []string{"felix-0", "felix-1", "felix-2"}},
	} {
		if got := Next(observed(s, c.change), s.want).SoleCopies; !slices.Equal(got, c.want) {
			t.Errorf("pods with sole copies, with %s: got %v, want %v", name, got, c.want)
		}
	}
}

// A budget that exempted the brokers without sole copies would fail here: the shard arrives between two reconciles.
func TestShardThatArrivesJustBeforeADrainSurvives(t *testing.T) {
	s := onLocalVolumes(t, 3)
	s.w.useLocalVolumes(0)
	s.w.claims[1].shards = 1
	done(t, s, 10)
	s.w.claims[1].shards = 0
	s.w.claims[2].simVolume = simVolume{shards: 1, cordoned: true, doomed: true}
	s.drainNodes()
	done(t, s, 300)
	shards := 0
	for _, c := range s.w.claims {
		shards += c.shards
	}
	if shards != 1 {
		t.Errorf("shards after the drain: got %d, want 1\n%s", shards, s)
	}
}

func TestBrokerWithoutSoleCopiesIsReleasedWithoutMovingData(t *testing.T) {
	s := onLocalVolumes(t, 3)
	s.w.useLocalVolumes(0)
	s.w.claims[1].shards = 1
	s.w.claims[2].cordoned = true
	s.log = nil
	s.reconcile(100)
	s.reconcile(100)
	if got := s.reconcile(100).Drained; !slices.Equal(got, []string{"felix-2"}) {
		t.Errorf("evictable pods three reconciles after the cordon: got %v, want felix-2\n%s", got, s)
	}
}
