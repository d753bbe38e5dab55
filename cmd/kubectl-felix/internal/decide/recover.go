package decide

import (
	"fmt"
	"slices"

	"felix.dev/felix/api/v1alpha1"
)

// Verdict is the overall result of a diagnosis.
type Verdict string

// Verdicts.
const (
	Whole        Verdict = "Whole"        // there is nothing to recover
	Degraded     Verdict = "Degraded"     // the cluster has quorum, but a broker, volume or shard has a problem
	Stopped      Verdict = "Stopped"      // the brokers are hibernated or cannot start without their PVCs
	Unfounded    Verdict = "Unfounded"    // the cluster has never existed
	MajorityAway Verdict = "MajorityAway" // no quorum, but a majority of the volumes may still exist
	MajorityGone Verdict = "MajorityGone" // a majority of the volumes is lost
	Unseen       Verdict = "Unseen"       // no broker could be queried
)

// Diagnosis is a verdict with its explanation and the recovery options.
type Diagnosis struct {
	Verdict Verdict
	Says    string
	Places  []Place
	Options []string
}

// Diagnose returns the state of a cluster and the options for recovering it.
func Diagnose(s *Scene) Diagnosis {
	b := s.Broker
	d := Diagnosis{Places: s.Places()}
	name := b.Namespace + "/" + b.Name
	switch {
	case b.IsRelay():
		d.Verdict, d.Says = Whole, name+" is a relay pool and stores no data: there is nothing to recover"
	case stateOf(b) == v1alpha1.StateHibernated:
		d.Verdict, d.Says = Stopped, name+" is hibernated: its volumes are retained"
		d.Options = []string{"kubectl felix wake " + b.Name}
	case b.Status.ClusterID == "" && s.Cluster == nil:
		d.Verdict, d.Says = Unfounded, name+" has never been bootstrapped: there is nothing to recover"
		d.Options = []string{"check why the pods are not ready: kubectl felix status " + b.Name}
	case s.governed():
		s.withMajority(&d)
		s.withLostStreams(&d)
		s.withUnreadableShards(&d)
	case s.Cluster == nil && (!s.Asked || s.anyReady()):
		d.Verdict = Unseen
		d.Says = "no broker could be queried, so it is not known whether " + name + " has quorum"
		d.Options = []string{"check connectivity and permissions: kubectl felix status " + b.Name}
	default:
		s.withoutMajority(&d)
	}
	s.withMissingClaims(&d)
	s.withTerminatingClaims(&d)
	return d
}

// anyReady reports whether any pod is ready, in which case a broker should have responded.
func (s *Scene) anyReady() bool {
	return slices.ContainsFunc(s.Pods, ready)
}

// hasQuorum reports whether the metadata group has a leader and can commit changes.
func (s *Scene) governed() bool {
	return s.Cluster != nil && s.Cluster.Leader != "" && s.Cluster.Problem == ""
}

func (s *Scene) withMajority(d *Diagnosis) {
	b := s.Broker
	d.Verdict, d.Says = Whole, fmt.Sprintf("%s/%s has quorum and all brokers are up: there is nothing to recover", b.Namespace, b.Name)
	for _, p := range d.Places {
		if p.Standing == Up {
			continue
		}
		d.Verdict = Degraded
		d.Says = fmt.Sprintf("%s/%s has quorum but is degraded. Missing replicas recover automatically once their pods are running", b.Namespace, b.Name)
		switch {
		case p.Standing == Pending:
			d.Options = append(d.Options, pendingAdvice(p))
		case s.volumeLost(p.Pod) != "":
			d.Options = append(d.Options, fmt.Sprintf("%s: the operator replaces the lost volume unless it stores the only copy of a shard; to accept that loss, run 'kubectl felix recover %s --give-up %s'", p.Pod, b.Name, p.Pod))
		case p.Standing == Away:
			d.Options = append(d.Options, fmt.Sprintf("%s: bring its node or volume back online; if the volume is permanently lost, run 'kubectl felix recover %s --give-up %s'", p.Pod, b.Name, p.Pod))
		default:
			d.Options = append(d.Options, fmt.Sprintf("%s: once its pod is running, the broker rejoins empty and copies replicated data from its peers", p.Pod))
		}
	}
}

// withLostStreams adds the streams that a replaced volume cannot recover from its peers.
func (s *Scene) withLostStreams(d *Diagnosis) {
	for _, name := range s.Cluster.LostStreams {
		d.Verdict = Degraded
		d.Says = fmt.Sprintf("%s/%s has quorum, but Durable shards were lost with a broker's volume", s.Broker.Namespace, s.Broker.Name)
		d.Options = append(d.Options, "stream "+name+": copy the records that you need from its other shards. "+
			"Delete the stream (a FelixStream needs deletionPolicy: Delete), then recreate it or restore it from a backup")
	}
}

func pendingAdvice(p Place) string {
	return fmt.Sprintf("%[1]s: wait for its PVC to be bound, or check 'kubectl describe pvc data-%[1]s'", p.Pod)
}

func (s *Scene) withoutMajority(d *Diagnosis) {
	b := s.Broker
	voters, up, away := 0, 0, 0
	var pending []string
	for _, p := range d.Places {
		if !p.Voter {
			continue
		}
		voters++
		switch p.Standing {
		case Up:
			up++
		case Away:
			away++
		case Pending:
			pending = append(pending, pendingAdvice(p))
		case Gone:
		}
	}
	need := voters/2 + 1
	state := fmt.Sprintf("%d of %d voters up, %d required", up, voters, need)
	if !b.HasStorage() {
		d.Verdict = MajorityGone
		d.Says = fmt.Sprintf("%s/%s has no quorum: %s. It has no persistent volumes, so the data of the failed brokers is lost", b.Namespace, b.Name, state)
		d.Options = []string{
			fmt.Sprintf("restart as an empty cluster: kubectl delete pods -n %s -l app.kubernetes.io/name=felix,app.kubernetes.io/instance=%s,app.kubernetes.io/component=broker", b.Namespace, b.Name),
		}
		return
	}
	nothing := fmt.Sprintf("delete all data and recreate the cluster: kubectl felix recover %s --recreate", b.Name)
	if up+away >= need {
		d.Verdict = MajorityAway
		d.Says = fmt.Sprintf("%s/%s has no quorum: %s. A majority of the voters still have their volumes, so the cluster recovers automatically when those brokers return", b.Namespace, b.Name, state)
		for _, p := range d.Places {
			if p.Standing == Away {
				d.Options = append(d.Options, "bring back "+p.Pod+": "+p.Detail)
			}
		}
		d.Options = append(d.Options, "if a pod is stuck on a permanently lost node and its volume can be attached elsewhere: kubectl delete pod POD --force")
		for _, option := range lastResorts(b, d.Places) {
			d.Options = append(d.Options, "only if these volumes are permanently lost, "+option)
		}
		d.Options = append(d.Options, "only if these volumes are permanently lost and you have no backup, "+nothing)
		return
	}
	if up+away+len(pending) >= need {
		d.Verdict, d.Options = MajorityAway, pending
		d.Says = fmt.Sprintf("%s/%s has no quorum: %s. Recovery depends on PVCs that are not bound yet", b.Namespace, b.Name, state)
		return
	}
	d.Verdict = MajorityGone
	d.Says = fmt.Sprintf("%s/%s has lost quorum: %s, %d with an intact volume. It cannot recover automatically, "+
		"and every option can lose acknowledged records", b.Namespace, b.Name, state, up+away)
	d.Options = append(lastResorts(b, d.Places), nothing)
}

// lastResorts returns the options that save some data when a majority of the volumes is lost.
func lastResorts(b *v1alpha1.FelixBroker, places []Place) (options []string) {
	i := slices.IndexFunc(places, func(p Place) bool { return p.Standing == Up })
	if i < 0 {
		i = slices.IndexFunc(places, Place.hasData)
	}
	if i >= 0 {
		options = append(options, fmt.Sprintf("continue with the data of one broker: kubectl felix recover %s --survivor %s", b.Name, places[i].Pod))
	}
	if backup := b.Spec.Backup; backup != nil {
		options = append(options, "create a FelixBroker whose spec.restore reads "+backup.Destination.URL+" (docs/operations/kubernetes-backup.md)")
	}
	return append(options, restoreAdvice(b))
}

// restoreAdvice explains how to restore volume snapshots.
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
