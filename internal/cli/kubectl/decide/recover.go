package decide

import (
	"fmt"
	"slices"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/controllers/desired"
)

// Verdict is the overall result of a diagnosis.
type Verdict string

// Verdict values.
const (
	Healthy         Verdict = "Whole"        // there is nothing to recover
	Degraded        Verdict = "Degraded"     // the cluster has quorum, but a broker, volume or shard has a problem
	Stopped         Verdict = "Stopped"      // the brokers are hibernated or cannot start without their PVCs
	NotBootstrapped Verdict = "Unfounded"    // the cluster has never existed
	MajorityDown    Verdict = "MajorityAway" // no quorum, but a majority of the volumes may still exist
	MajorityLost    Verdict = "MajorityGone" // a majority of the volumes is lost
	Unknown         Verdict = "Unseen"       // no broker could be queried
)

// Diagnosis is a verdict with its explanation and the recovery options.
type Diagnosis struct {
	Verdict Verdict
	Summary string
	Brokers []BrokerState
	Options []string
}

// Diagnose returns the state of a cluster and the options for recovering it.
func Diagnose(s *Snapshot) Diagnosis {
	b := s.Broker
	d := Diagnosis{Brokers: s.BrokerStates()}
	name := b.Namespace + "/" + b.Name
	switch {
	case b.IsRelay():
		d.Verdict, d.Summary = Healthy, name+" is a relay pool and stores no data: there is nothing to recover"
	case stateOf(b) == v1alpha1.StateHibernated:
		d.Verdict, d.Summary = Stopped, name+" is hibernated: its volumes are retained"
		d.Options = []string{"kubectl felix wake " + b.Name}
	case b.Status.ClusterID == "" && s.Cluster == nil:
		d.Verdict, d.Summary = NotBootstrapped, name+" has never been bootstrapped: there is nothing to recover"
		d.Options = []string{"check why the pods are not ready: kubectl felix status " + b.Name}
	case s.hasQuorum():
		s.diagnoseWithQuorum(&d)
		s.diagnoseLostStreams(&d)
		s.diagnoseUnreadableShards(&d)
	case s.Cluster == nil && (!s.Queried || s.anyPodReady()):
		d.Verdict = Unknown
		d.Summary = "no broker could be queried, so it is not known whether " + name + " has quorum"
		d.Options = []string{"check connectivity and permissions: kubectl felix status " + b.Name}
	default:
		s.diagnoseQuorumLoss(&d)
	}
	s.diagnoseMissingClaims(&d)
	s.diagnoseTerminatingClaims(&d)
	return d
}

// anyPodReady reports whether any broker pod is ready.
func (s *Snapshot) anyPodReady() bool {
	return slices.ContainsFunc(s.Pods, isPodReady)
}

// hasQuorum reports whether the metadata group has a leader and can commit changes.
func (s *Snapshot) hasQuorum() bool {
	return s.Cluster != nil && s.Cluster.Leader != "" && s.Cluster.Problem == ""
}

func (s *Snapshot) diagnoseWithQuorum(d *Diagnosis) {
	b := s.Broker
	d.Verdict, d.Summary = Healthy, fmt.Sprintf("%s/%s has quorum and all brokers are up: there is nothing to recover", b.Namespace, b.Name)
	for _, p := range d.Brokers {
		if p.Availability == Up {
			continue
		}
		d.Verdict = Degraded
		d.Summary = fmt.Sprintf("%s/%s has quorum but is degraded. Missing replicas recover automatically once their pods are running", b.Namespace, b.Name)
		switch {
		case p.Availability == Pending:
			d.Options = append(d.Options, pendingAdvice(p))
		case s.volumeLostReason(p.Pod) != "":
			d.Options = append(d.Options, fmt.Sprintf("%s: bring its node or volume back if you can; the operator replaces the lost volume unless it stores the only copy of a shard; to accept that loss, run 'kubectl felix recover %s --give-up %s'", p.Pod, b.Name, p.Pod))
		case p.Availability == Down:
			d.Options = append(d.Options, fmt.Sprintf("%s: bring its node or volume back online; if the volume is permanently lost, run 'kubectl felix recover %s --give-up %s'", p.Pod, b.Name, p.Pod))
		default:
			d.Options = append(d.Options, fmt.Sprintf("%s: once its pod is running, the broker rejoins empty and copies replicated data from its peers", p.Pod))
		}
	}
}

// diagnoseLostStreams adds the options for streams that lost an unreplicated shard with a replaced volume.
func (s *Snapshot) diagnoseLostStreams(d *Diagnosis) {
	if len(s.Cluster.LostStreams) == 0 {
		return
	}
	d.Verdict = Degraded
	d.Summary = fmt.Sprintf("%s/%s has quorum, but Durable shards were lost with a broker's volume", s.Broker.Namespace, s.Broker.Name)
	d.Options = append(d.Options, s.lostStreamAdvice()...)
}

func pendingAdvice(p BrokerState) string {
	return fmt.Sprintf("%[1]s: wait for its PVC to be bound, or check 'kubectl describe pvc data-%[1]s'", p.Pod)
}

func (s *Snapshot) diagnoseQuorumLoss(d *Diagnosis) {
	b := s.Broker
	voters, up, down, pending := 0, 0, 0, 0
	for _, p := range d.Brokers {
		if !p.Voter {
			continue
		}
		voters++
		switch p.Availability {
		case Up:
			up++
		case Down:
			down++
		case Pending:
			pending++
		case Lost:
		}
	}
	need := voters/2 + 1
	state := fmt.Sprintf("%d of %d voters up, %d required", up, voters, need)
	if !b.HasStorage() {
		d.Verdict = MajorityLost
		d.Summary = fmt.Sprintf("%s/%s has no quorum: %s. It has no persistent volumes, so the data of the failed brokers is lost", b.Namespace, b.Name, state)
		d.Options = []string{
			"if the failed brokers are still running, restore the network between the pods: that loses nothing",
			standbyAdvice(b),
			"otherwise, " + restartEmptyAdvice(b),
		}
		return
	}
	recreateOption := fmt.Sprintf("delete all data and recreate the cluster: kubectl felix recover %s --recreate", b.Name)
	d.Options = s.harmlessOptions(d.Brokers)
	if up+down >= need {
		d.Verdict = MajorityDown
		d.Summary = fmt.Sprintf("%s/%s has no quorum: %s. A majority of the voters still have their volumes, so the cluster recovers automatically when those brokers return", b.Namespace, b.Name, state)
		d.Options = append(d.Options, "if a pod is stuck on a permanently lost node and its volume can be attached elsewhere: kubectl delete pod POD --force")
		for _, option := range lastResortOptions(b, d.Brokers) {
			d.Options = append(d.Options, "only if these volumes are permanently lost, "+option)
		}
		d.Options = append(d.Options, "only if these volumes are permanently lost and you have no standby or backup, "+recreateOption)
		return
	}
	if up+down+pending >= need {
		d.Verdict = MajorityDown
		d.Summary = fmt.Sprintf("%s/%s has no quorum: %s. Recovery depends on PVCs that are not bound yet", b.Namespace, b.Name, state)
		return
	}
	d.Verdict = MajorityLost
	d.Summary = fmt.Sprintf("%s/%s has lost quorum: %s, %d with an intact volume. Unless a lost volume returns, "+
		"every option can lose acknowledged records", b.Namespace, b.Name, state, up+down)
	d.Options = slices.Concat(d.Options, lastResortOptions(b, d.Brokers), []string{"only if no volume, standby or backup has the records, " + recreateOption})
}

func restartEmptyAdvice(b *v1alpha1.FelixBroker) string {
	return fmt.Sprintf("save what the running brokers still serve, and restart as an empty cluster: kubectl delete pods -n %s -l app.kubernetes.io/name=felix,app.kubernetes.io/instance=%s,app.kubernetes.io/component=broker", b.Namespace, b.Name)
}

// harmlessOptions returns the ways to regain quorum that lose no data, starting with the brokers that have a volume.
func (s *Snapshot) harmlessOptions(brokers []BrokerState) []string {
	var intact, lost []string
	for n, p := range brokers {
		switch p.Availability {
		case Down:
			intact = append(intact, "bring back "+p.Pod+": "+p.Detail)
		case Pending:
			intact = append(intact, pendingAdvice(p))
		case Lost:
			volume := "its volume"
			if name := s.lastUsedVolume(desired.ClaimName(s.Broker, int32(n))); name != "" {
				volume = "volume " + name
			}
			lost = append(lost, fmt.Sprintf("%s: if %s still exists, bring its node back or bind the PVC to it again (%s)", p.Pod, volume, VolumeManual))
		case Up:
		}
	}
	return append(intact, lost...)
}

// lastResortOptions returns the options that save some data when a majority of the volumes is lost.
func lastResortOptions(b *v1alpha1.FelixBroker, brokers []BrokerState) (options []string) {
	i := slices.IndexFunc(brokers, func(p BrokerState) bool { return p.Availability == Up })
	if i < 0 {
		i = slices.IndexFunc(brokers, BrokerState.hasData)
	}
	if i >= 0 {
		options = append(options, fmt.Sprintf("continue with the data of one broker: kubectl felix recover %s --survivor %s", b.Name, brokers[i].Pod))
	}
	options = append(options, standbyAdvice(b))
	if backup := b.Spec.Backup; backup != nil {
		options = append(options, "create a FelixBroker whose spec.restore reads "+backup.Destination.URL+" (docs/operations/kubernetes-backup.md)")
	}
	return append(options, restoreAdvice(b))
}

func restoreAdvice(b *v1alpha1.FelixBroker) string {
	return fmt.Sprintf(`with volume snapshots, restore the volumes of all brokers from the same backup (docs/operations/backup-restore.md):
      1. Stop all clients. Run 'kubectl felix hibernate %[1]s --wait'.
      2. Delete every PVC data-%[1]s-N, including those that survived. Snapshot them first to keep their data.
      3. Recreate the PVCs from the backup, with their original names and labels.
      4. Run 'kubectl felix wake %[1]s'.
    Records acknowledged after the backup are lost.
    Their offsets are reused: reset stored subscriber offsets and restart relays before you start publishers.
    If only some are restored, each Raft group keeps one history and quarantines the other (docs/operations/divergence.md).`, b.Name)
}
