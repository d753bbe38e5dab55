package featuretable

import (
	"encoding/json"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

// decode parses a command's output, which is a sequence of JSON values.
func decode[T any](v *view, output string) (values []T) {
	v.Helper()
	for d := json.NewDecoder(strings.NewReader(output)); d.More(); {
		var x T
		testkit.Must(v, d.Decode(&x))
		values = append(values, x)
	}
	return values
}

// byShard parses the records that a command has printed.
func (v *view) byShard(output string) map[uint32][]record {
	records := map[uint32][]record{}
	for _, r := range decode[jsonRecord](v, output) {
		records[r.Shard] = append(records[r.Shard], record{Offset: r.Offset, Payload: r.Payload})
	}
	return records
}

func (v *view) checkSub(stream string) {
	got := v.byShard(v.felix(v, v.node(), "sub", stream, "--from", "earliest", "--to-end", "--json"))
	v.eachShard(func(shard uint32, want []record) { v.wantRecords(shard, got[shard], want) })
}

func subToEnd(v *view) []cell { return everywhere(func() { v.checkSub(v.stream.Name) }) }

// wantBounds checks the offsets that a command reports for a shard, which has at least one record.
func (v *view) wantBounds(shard uint32, oldest, next uint64) {
	v.Helper()
	want := v.shards[shard]
	served := func(r record) bool { return r.Offset >= oldest && r.Offset < want[0].Offset }
	if oldest > want[0].Offset || next <= want[len(want)-1].Offset || slices.ContainsFunc(v.gone[shard], served) {
		v.Errorf("shard %d: offsets %d to %d, want %v without %v", shard, oldest, next, want, v.gone[shard])
	}
}

func describe(v *view) []cell {
	return everywhere(func() {
		for _, n := range v.running() {
			st := decode[admin.Stream](v, v.felix(v, n, "stream", "describe", v.stream.Name, "-o", "json"))[0]
			if len(st.Shards) != len(v.shards) {
				v.Fatalf("%s reports %d shards", n.Name, len(st.Shards))
			}
			for _, k := range st.Shards {
				v.wantBounds(k.Shard, k.OldestOffset, k.NextOffset)
			}
		}
	})
}

func clusterVerify(v *view) []cell {
	if v.durability != "Quorum" {
		return nowhere("a Durable shard has no replicas to compare")
	}
	return everywhere(func() {
		if v.compacted {
			// The groups of other rows have released tombstones. The leader and each follower remove them in separate rounds.
			time.Sleep(4 * compactionInterval)
		}
		compared, retained := 0, 0
		for _, group := range decode[[]admin.Verification](v, v.felix(v, v.node(), "cluster", "verify", "-o", "json"))[0] {
			compared += int(group.Records)
		}
		v.eachShard(func(_ uint32, want []record) { retained += len(want) })
		if compared < retained {
			v.Errorf("compared %d records, but the stream alone has %d", compared, retained)
		}
	})
}

// nowhere is the row of a feature that does not apply to a data set.
func nowhere(reason string) []cell {
	return []cell{notApplicable(reason, slices.Collect(maps.Keys(changes))...)}
}

// backups continues an incremental backup from before the change, prunes the old one, and restores copies from the new one.
func backups(v *view) []cell {
	if v.backupDir == "" {
		v.backupDir = v.TempDir()
		v.felix(v, v.node(), "backup", "create", v.backupDir)
	}
	return everywhere(func() {
		if v.dataSet == v.sets[0] { // one backup covers all data sets
			v.felix(v, v.node(), "backup", "create", v.backupDir)
			v.felix(v, nil, "backup", "prune", v.backupDir, "--keep", "1", "--delete-last-copies") // some changes replace every stream
			for _, command := range []string{"list", "verify"} {
				found := decode[[]struct{ Error string }](v, v.felix(v, nil, "backup", command, v.backupDir, "-o", "json"))[0]
				if len(found) != 1 || found[0].Error != "" {
					v.Errorf("%s: %+v", command, found)
				}
			}
		}
		for _, name := range []string{v.stream.Name, v.ledger.Name, "cache~" + v.cache} {
			v.felix(v, v.node(), "backup", "restore", v.backupDir, "--stream", name, "--as", name+"-copy")
		}
		v.checkSub(v.stream.Name + "-copy")
		v.checkState(client.Stream{Namespace: namespace, Name: v.ledger.Name + "-copy"})
		v.checkCache(v.cache + "-copy")
	})
}

// eachCopy calls f for each log of the stream on the brokers' disks, and verifies their number.
func (v *view) eachCopy(name string, shards int, f func(dataDir, logDir string, shard uint32)) {
	v.Helper()
	copies := make([]int, shards)
	for _, dataDir := range v.dataDirs {
		logs, err := filepath.Glob(filepath.Join(dataDir, "streams", "*", namespace, name, "*", "*"))
		testkit.Must(v, err)
		for _, dir := range logs {
			if shard, err := strconv.Atoi(filepath.Base(dir)); err == nil && shard < shards {
				copies[shard]++
				f(dataDir, dir, uint32(shard))
			} else if err == nil {
				v.Errorf("%s belongs to no shard", dir)
			}
		}
	}
	if want := map[string]int{"Durable": 1, "Quorum": 3}[v.durability]; slices.Min(copies) != want || slices.Max(copies) != want {
		v.Errorf("the shards of %s have %v copies, want %d", name, copies, want)
	}
}

func inspect(v *view) []cell {
	type log struct {
		Dir, Verdict string
		Oldest       uint64 `json:"oldest_offset"`
		Next         uint64 `json:"next_offset"`
	}
	return everywhere(func() {
		logs := map[string]log{}
		for _, dataDir := range v.dataDirs {
			for _, l := range decode[[]log](v, v.felix(v, nil, "inspect", dataDir, "-o", "json"))[0] {
				logs[l.Dir] = l
			}
		}
		v.eachCopy(v.stream.Name, len(v.shards), func(_, dir string, shard uint32) {
			if logs[dir].Verdict != "clean" {
				v.Errorf("%s: %+v", dir, logs[dir])
			}
			// The command checks all that is stored, which can begin with removed records.
			v.wantBounds(shard, max(logs[dir].Oldest, v.shards[shard][0].Offset), logs[dir].Next)
		})
	})
}

func export(v *view) []cell {
	prints := func(expired bool) func() {
		return func() {
			v.eachCopy(v.stream.Name, len(v.shards), func(dataDir, _ string, shard uint32) {
				output := v.felix(v, nil, "export", v.stream.Name, "--data", dataDir, "--shard", fmt.Sprint(shard), "-o", "json")
				got, want := v.byShard(output)[shard], v.shards[shard]
				if expired && len(got) > len(want) {
					want = v.since(shard, got[0].Offset)
				}
				v.wantRecords(shard, got, want)
			})
		}
	}
	return []cell{
		on(prints(false), trim, sizeLimit, addShards, recreate, recreateMore, recreateFewer, restore, trimInGap, failover, drain),
		on(prints(true), ageLimit), // expired records stay on disk until their whole segment has expired
	}
}

func exportState(v *view) []cell {
	type line struct {
		Table, Key, Value string
		Version           uint64
	}
	if v.durability != "Durable" {
		return nowhere("a replica stores the state of commits only with a Raft snapshot, and this cluster writes too little for one")
	}
	return everywhere(func() {
		got := map[string]value{}
		v.eachCopy(v.ledger.Name, int(v.ledgerShards), func(dataDir, _ string, shard uint32) {
			for _, l := range decode[line](v, v.felix(v, nil, "export", v.ledger.Name, "--data", dataDir, "--shard", fmt.Sprint(shard), "--state")) {
				if l.Table == "commits" {
					got[l.Key] = value{l.Value, l.Version}
				}
			}
		})
		v.wantValues("state", got, v.state)
	})
}

func forcedRecovery(v *view) []cell {
	if v.durability != "Quorum" {
		return nowhere("Durable shards are lost with their brokers")
	}
	return everywhere(func() {
		v.checkSubscriptions()
		v.checkState(v.ledger)
		v.checkCache(v.cache)
	})
}
