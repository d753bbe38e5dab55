package featuretable

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

// retentionDelay is how long brokers can take to apply a limit.
const retentionDelay = 6 * time.Second

// refused runs a command line that must fail with a text.
func (w *world) refused(text string, args ...string) {
	w.t.Helper()
	if _, err := w.tryFelix(w.running()[0], args...); err == nil || !strings.Contains(err.Error(), text) {
		w.t.Errorf("felix %s: got %v, want %q", strings.Join(args, " "), err, text)
	}
}

func (w *world) status(s *dataSet) admin.Stream {
	w.t.Helper()
	st, err := w.admin().Stream(w.ctx(), nameOf(s.stream))
	testkit.Must(w.t, err)
	return st
}

// trim cuts shard 0 inside a batch, and empties shard 1.
func (w *world) trim() {
	for _, s := range w.sets {
		for shard, n := range []int{batchRecords - 1, len(s.shards[1])} {
			w.administer("stream", "trim", s.stream.Name, "--shard", fmt.Sprint(shard), "--before", fmt.Sprint(s.shards[shard][n-1].Offset+1))
			s.remove(uint32(shard), n)
		}
		w.refused("holds commits", "stream", "trim", s.ledger.Name, "--shard", "0", "--before", "1")
	}
}

// limitAge expires all records but one batch per shard, and then raises the limit so that this batch stays.
func (w *world) limitAge() {
	const age = retentionDelay + 2*time.Second
	time.Sleep(age)
	for _, s := range w.sets {
		s.removeAll()
		w.publishBatches(s, 0)
	}
	limit := func(age time.Duration) {
		for _, s := range w.sets {
			w.administer("stream", "update", s.stream.Name, "--retain-age", age.String())
			w.administer("stream", "update", s.ledger.Name, "--retain-age", age.String())
		}
	}
	limit(age)
	time.Sleep(retentionDelay)
	limit(time.Hour)
}

// limitSize retains one large batch per shard, and compacts the cache's history.
func (w *world) limitSize() {
	const shardBytes = 64 << 10
	limit := fmt.Sprint(initialShards * shardBytes)
	for _, s := range w.sets {
		if w.compacted { // the limit counts stored bytes
			w.administer("stream", "update", s.stream.Name, "--storage-compression", "none")
			time.Sleep(time.Second)
		}
		w.publishBatches(s, shardBytes/4)
		s.removeAll()
		w.publishBatches(s, shardBytes/4)
		for range 3 {
			w.put(s, w.entries[0].client, keys[0], w.unique(shardBytes/2))
		}
		w.administer("stream", "update", s.stream.Name, "--retain-bytes", limit)
		w.administer("stream", "update", s.ledger.Name, "--retain-bytes", limit)
		w.administer("cache", "update", s.cache, "--history-bytes", fmt.Sprint(shardBytes))
	}
	if w.compacted { // the cleaners measure the shards, the metadata leader divides the limit, and the cleaners adopt their shares
		time.Sleep(compactionInterval + 2*time.Second + compactionInterval)
	}
	time.Sleep(retentionDelay)
}

func (w *world) addShards() {
	for _, s := range w.sets {
		s.shards = append(s.shards, nil)
		w.administer("stream", "update", s.stream.Name, "--shards", fmt.Sprint(len(s.shards)))
		w.refused("commit state", "stream", "update", s.ledger.Name, "--shards", fmt.Sprint(len(s.shards)))
		w.awaitShards(s)
	}
}

func (w *world) recreate(shards uint32) {
	for _, s := range w.sets {
		w.delete(s)
		s.removeAll()
		w.create(s, shards)
	}
}

// restore loses the writes that follow a backup.
func (w *world) restore() {
	dir := w.t.TempDir()
	w.administer("backup", "create", dir)
	var saved []contents
	for _, s := range w.sets {
		saved = append(saved, contents{slices.Clone(s.shards), maps.Clone(s.state), maps.Clone(s.cached), s.counter})
	}
	w.write()
	for i, s := range w.sets {
		for shard, records := range s.shards {
			// A subscriber at the first lost offset has missed nothing, so it may continue.
			s.gone[uint32(shard)] = slices.Clone(records[len(saved[i].shards[shard])+1:])
		}
		w.delete(s)
		s.contents = saved[i]
	}
	w.administer("backup", "restore", dir)
	for _, s := range w.sets {
		w.awaitShards(s)
	}
}

// trimInGap trims shard 0 just after the start of a restore's offset gap and shard 1 just before its end, and then moves them.
func (w *world) trimInGap() {
	w.restore()
	for _, s := range w.sets {
		shards := w.status(s).Shards
		for shard, before := range []uint64{shards[0].OldestOffset + 5000, shards[1].NextOffset - 5} {
			w.administer("stream", "trim", s.stream.Name, "--shard", fmt.Sprint(shard), "--before", fmt.Sprint(before))
			s.gone[uint32(shard)] = slices.Concat(s.shards[shard], s.gone[uint32(shard)])
			s.shards[shard] = nil
		}
	}
	w.administer("backup", "create", w.t.TempDir())
	w.drain()
}

// failover kills the leader of a Quorum shard, and restarts it after the election, because it also owns Durable shards.
func (w *world) failover() {
	quorum := w.sets[1]
	old := w.cluster.Node(w.status(quorum).Shards[0].Leader)
	old.Kill()
	testkit.Retry(w.t, "another broker leads", 200*time.Millisecond, func(ctx context.Context) error {
		st, err := w.admin().Stream(ctx, nameOf(quorum.stream))
		if err == nil && (st.Shards[0].Leader == "" || st.Shards[0].Leader == old.Name) {
			err = errors.New("there is no new leader")
		}
		return err
	})
	old.Start()
	w.cluster.AwaitInSync()
}

// drain replaces the owner of a Durable shard with a new broker.
func (w *world) drain() {
	old := w.cluster.Node(w.status(w.sets[0]).Shards[0].Owner)
	added := w.cluster.Add("n4", memberConfig).Start()
	w.cluster.AwaitInSync()
	testkit.Must(w.t, added.Admin().DrainBroker(w.ctx(), old.Name, ""))
	testkit.Retry(w.t, "the broker is removed", 500*time.Millisecond, func(ctx context.Context) error {
		return added.Admin().RemoveBroker(ctx, old.Name, false, "")
	})
	old.Kill()
	w.cluster.AwaitInSync()
}

// killAll ends every process, and copies the members' data directories to real ones.
func (w *world) killAll() {
	time.Sleep(time.Second) // followers learn of the last commit with the next heartbeat
	st, err := w.admin().ClusterStatus(w.ctx())
	testkit.Must(w.t, err)
	w.clusterID, w.dataDirs = st.Cluster, map[string]string{}
	members := w.running()
	for _, e := range w.entries {
		testkit.Must(w.t, e.client.Close())
	}
	for _, n := range w.cluster.Nodes() {
		n.Kill()
	}
	for _, n := range members {
		w.dataDirs[n.Name] = w.t.TempDir()
		w.copyTree(n.Disk(), simcluster.DataDir, w.dataDirs[n.Name])
	}
}

func (w *world) copyTree(disk vfs.FS, from, to string) {
	entries, err := disk.ReadDir(from)
	testkit.Must(w.t, errors.Join(err, os.MkdirAll(to, 0o700)))
	for _, e := range entries {
		source, target := path.Join(from, e.Name()), filepath.Join(to, e.Name())
		if e.IsDir() {
			w.copyTree(disk, source, target)
			continue
		}
		data, err := vfs.ReadFile(disk, source)
		testkit.Must(w.t, errors.Join(err, os.WriteFile(target, data, 0o600)))
	}
}

// forceRecovery starts one broker as `felix cluster recover` does. The command itself cannot use a simulated disk.
func (w *world) forceRecovery() {
	survivor := w.cluster.Node(slices.Min(slices.Collect(maps.Keys(w.dataDirs))))
	survivor.Config.Cluster.Recover = &broker.Recovery{Cluster: w.clusterID, Survivor: survivor.Name}
	w.entries[0].client = survivor.Start().Client()
}
