package sim

import (
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"felix.dev/felix/broker/vfs/faultfs"
	"felix.dev/felix/internal/testkit/simcluster"
)

// diskFate is what becomes of the previous volume of a broker that has started on an empty directory.
type diskFate string

const (
	diskUnmounted diskFate = "unmounted" // the administrator knows where it is
	diskMisplaced diskFate = "misplaced" // it reappears after the administrator has recovered without it
	diskDestroyed diskFate = "destroyed"
)

// missingDisk is such a volume.
type missingDisk struct {
	site   *site
	broker *simcluster.Node
	volume *faultfs.FS
	fate   diskFate
	// shards has, by stream, the shards that no other broker of the site stores.
	shards map[string][]uint32
}

// replaceDisk starts a broker on an empty directory while the standbys are behind. No record is copied until the
// administrator has acted.
func (f *failover) replaceDisk() {
	f.write(f.primary)
	f.awaitProtected()
	f.setLink(linkDown)
	f.write(f.primary)
	d := f.removeDisk(pick(f.run, f.primary, f.primary, f.primary.other))
	f.setLink(linkCongested)
	f.write(f.primary)
	if len(d.site.brokers) == 1 {
		f.note(sawEmptyCluster)
		f.recoverCluster(d)
	} else {
		f.note(sawReplacedBroker)
		f.recoverShards(d)
	}
	f.setLink(linkUp)
}

// removeDisk restarts a broker on an empty directory. It prefers a broker that has the only copy of a shard.
func (f *failover) removeDisk(s *site) missingDisk {
	d := missingDisk{site: s, fate: pick(f.run, diskUnmounted, diskMisplaced, diskDestroyed)}
	affected := pick(f.run, pricesStream, pricesStream, ledgerStream, pipelineInputs, pipelineResults)
	for _, i := range f.rand.Perm(len(s.brokers)) {
		d.broker, d.shards = s.brokers[i], s.soleCopies(s.brokers[i])
		if len(d.shards[affected]) > 0 {
			break
		}
	}
	s.logf("only %s has the shards %v, and its disk will be %s", d.broker.Name, d.shards, d.fate)
	switch {
	case d.fate == diskDestroyed:
		f.note(sawLostDisk)
		if s == f.primary && f.forgetUncopied(d) {
			f.note(sawLostOnlyCopy)
		}
	case s != f.primary:
	case d.fate == diskMisplaced && len(s.brokers) > 1: // recoverShards requires a warning that the shards cannot return
		f.forgetUncopied(d)
	case len(d.shards[ledgerStream]) > 0:
		f.note(sawReturnedOnlyCopy)
	}
	d.volume = s.startEmpty(d.broker)
	s.redial()
	return d
}

func (s *site) soleCopies(n *simcluster.Node) map[string][]uint32 {
	shards := map[string][]uint32{}
	for _, stream := range failoverStreams {
		st := s.lookUp(stream)
		for _, shard := range st.Shards {
			if len(s.brokers) == 1 || st.Spec.Durability == "Durable" && shard.Owner == n.Name {
				shards[stream] = append(shards[stream], shard.Shard)
			}
		}
	}
	return shards
}

// forgetUncopied stops expecting the records that exist only on a disk of production. It reports whether there are any.
func (f *failover) forgetUncopied(d missingDisk) (forgot bool) {
	standby := d.site.other
	for _, stream := range []string{ledgerStream, pipelineInputs} {
		if len(d.shards[stream]) > 0 && f.forgetAllBut(stream, standby.stored(stream)) {
			forgot = true
		}
	}
	return f.prices.forget(d.site.latestPricesIn(d.shards[pricesStream]), standby.latestPrices()) || forgot
}

// redial replaces the site's client, because clients treat a lost shard as a fatal error.
func (s *site) redial() {
	_ = s.client.Close() // its broker may have gone
	s.client = s.dial()
}

// recoverCluster handles a site whose only broker has bootstrapped a new cluster. A mirror refills a standby by itself.
func (f *failover) recoverCluster(d missingDisk) {
	if d.site == f.primary && d.fate != diskUnmounted {
		f.followStandbyStatus(d)
		f.primary = f.primary.other
		f.write(f.primary)
		if d.fate == diskMisplaced {
			f.note(sawLateCluster)
		}
	}
	if d.fate != diskDestroyed {
		f.returnDisk(d)
		f.checkRecords("after the return of a disk", f.sites...)
	}
}

// The remedies for lost shards that `felix cluster status` can name.
const (
	volumeRemedy  = "start its broker on it"
	standbyRemedy = "'felix mirror status'"
)

var lostShardRemedy = regexp.MustCompile(volumeRemedy + "|" + standbyRemedy + "|[Dd]elete")

// recoverShards applies the first remedy for lost shards that the administrator can.
func (f *failover) recoverShards(d missingDisk) {
	if len(d.shards) == 0 {
		if d.fate != diskDestroyed {
			f.returnDisk(d)
		}
		return
	}
	switch remedy := f.firstRemedy(d); {
	case remedy == volumeRemedy:
		f.returnDisk(d)
		d.site.awaitLostShards()
		f.checkRecords("after the return of a disk", f.sites...)
		f.note(sawReturnedShard)
	case remedy == standbyRemedy && d.fate != diskUnmounted:
		f.abandonShards(d)
	default:
		f.t.Fatalf("cluster status in %s with a disk that is %s: got the remedy %q, want the newest surviving copy", d.site.label, d.fate, remedy)
	}
}

// firstRemedy requires the cluster's status to name each stream with lost shards. It returns "" if no remedy is possible.
func (f *failover) firstRemedy(d missingDisk) string {
	var status string
	d.site.within(syncLimit, "the cluster status in "+d.site.label, func(ctx context.Context) (err error) {
		status, _, err = d.site.felix(ctx, "", "cluster", "status")
		return err
	})
	for stream := range d.shards {
		if !strings.Contains(status, stream+" lost shards") {
			f.t.Fatalf("cluster status in %s: got\n%s\nwant the lost shards of %s", d.site.label, status, stream)
		}
	}
	_, text, _ := strings.Cut(status, " lost shards")
	for _, remedy := range lostShardRemedy.FindAllString(text, -1) {
		if remedy != volumeRemedy || d.fate == diskUnmounted {
			return remedy
		}
	}
	return ""
}

// abandonShards recovers from the other site. Each command must first warn that the lost shards then cannot return.
func (f *failover) abandonShards(d missingDisk) {
	f.followStandbyStatus(d)
	for stream := range d.shards {
		if got := f.warnings[stream]; !strings.Contains(got, "cannot return") {
			f.t.Fatalf("recover %s without its lost shards: got the warning %q, want one that they cannot return", stream, got)
		}
	}
	if d.site == f.primary {
		f.note(sawLostShardFailover)
	} else {
		f.note(sawLostShardResync)
	}
	if promoted := f.primary.other; promoted.acceptsWrites(pricesStream) {
		f.writePrices(promoted, true)
	}
	if d.fate == diskMisplaced {
		f.returnDisk(d)
		f.note(sawLateShard)
	}
}

// followStandbyStatus runs the first command that the mirror's status names for each stream that was on a disk.
func (f *failover) followStandbyStatus(d missingDisk) {
	var steps []advice
	f.within(syncLimit, "the mirror status after the loss of a disk in "+d.site.label, func(context.Context) error {
		all := f.adviceIn(f.primary.other)
		steps = nil
		for _, stream := range slices.Sorted(maps.Keys(d.shards)) {
			i := slices.IndexFunc(all, func(a advice) bool { return a.stream == stream })
			if i < 0 {
				return fmt.Errorf("got the advice %+v, want a command for %s", all, stream)
			}
			steps = append(steps, all[i])
		}
		return nil
	})
	for _, a := range steps {
		f.follow(a)
	}
}

func (f *failover) returnDisk(d missingDisk) {
	s, n := d.site, d.broker
	replacement := s.takeVolume(n)
	if len(s.brokers) > 1 {
		s.bringBack(n, []*faultfs.FS{d.volume, replacement})
	} else {
		s.logf("start %s on its old volume", n.Name)
		n.RestoreVolume(d.volume)
		n.Start()
	}
	s.awaitSync()
	s.redial()
	f.note(sawReturnedDisk)
}
