package statecopy

import (
	"bytes"
	"os"
	"testing"

	"felix.dev/felix/internal/format/shardstate"
	"felix.dev/felix/internal/testkit"
)

var goldenSource = Source{Incarnation: "src", Shard: 4, Turn: 1}

func golden(t testing.TB, name string) []byte {
	t.Helper()
	b, err := os.ReadFile("testdata/" + name)
	testkit.Must(t, err)
	return b
}

func TestGoldenFiles(t *testing.T) {
	a, b := newPair(10)
	a.put(entry(shardstate.TableCommits, "k", []byte("v"), 3))
	a.switchRole()
	demoted := goldenSource
	demoted.Turn++
	got, err := Read(t.Context(), a, demoted, true, nextCursor(b.View, true).encode())
	if want := golden(t, "page-v1.bin"); err != nil || !bytes.Equal(got, want) {
		t.Fatalf("Read: got %x, %v; want %x", got, err, want)
	}
	replica := *b
	_, err = Import{Source: goldenSource, RoleEpoch: 1, All: true, Page: got}.Run(t.Context(), b)
	testkit.Must(t, err)
	testkit.Must(t, replica.run(shardstate.Command{Machine: 56, Data: golden(t, "command-v1.bin")}).Err)
	if replica.Sum() != b.Sum() || !Copied(replica.View) {
		t.Errorf("the stored command: got checksum %x and Copied %t, want %x and true", replica.Sum(), Copied(replica.View), b.Sum())
	}
}

func FuzzCopy(f *testing.F) {
	f.Add(golden(f, "page-v1.bin"))
	f.Add(golden(f, "command-v1.bin"))
	f.Add(cursor{roleEpoch: 1, from: "\x02g"}.encode())
	for _, c := range []shardstate.Change{nativeGroup("g", 99), kafkaGroup("k", 99, 1), entry(shardstate.TableShard, shardstate.KeyTrim, nil, 5)} {
		for _, all := range []bool{false, true} {
			f.Add((&page{cursor: cursor{roleEpoch: 1, end: 10, all: all}, source: goldenSource, entries: []shardstate.Change{c}}).encode())
		}
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		for _, all := range []bool{false, true} {
			a, b := newPair(10)
			_, _ = Read(t.Context(), a, goldenSource, false, data)
			a.run(shardstate.Command{Machine: machine, Data: data})
			role := b.Role()
			_, err := Import{Source: goldenSource, RoleEpoch: 1, All: all, Page: data}.Run(t.Context(), b)
			if b.Role() != role || b.Trimmed() != 0 {
				t.Errorf("import (error %v): got role %+v and trim %d, want %+v and 0", err, b.Role(), b.Trimmed(), role)
			}
			testkit.Must(t, Settle(t.Context(), b))
		}
	})
}
