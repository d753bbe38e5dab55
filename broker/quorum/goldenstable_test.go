package quorum

import (
	"fmt"
	"path/filepath"
	"testing"

	"go.etcd.io/bbolt"

	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/goldenfile"
)

// A bolt file depends on the host's page size and byte order, so the golden file lists its contents.
func TestGoldenTermVoteAndFloor(t *testing.T) {
	g, path := testGroup(), filepath.Join(t.TempDir(), "stable.bolt")
	store, err := openBolt(path)
	testkit.Must(t, err)
	g.log = new(logStore)
	g.stable, err = openStable(g, store, path)
	testkit.Must(t, err)
	testkit.Must(t, g.stable.SetUint64([]byte(keyTerm), 7))
	testkit.Must(t, g.stable.SetUint64([]byte(keyVoteTerm), 6))
	testkit.Must(t, g.stable.Set([]byte(keyVotedFor), []byte("n2.i2")))
	testkit.Must(t, g.learnFloor(position{term: 5, index: 300}))
	testkit.Must(t, g.stable.close())

	db, err := bbolt.Open(path, 0o600, nil)
	testkit.Must(t, err)
	defer db.Close()
	var got []byte
	testkit.Must(t, db.View(func(tx *bbolt.Tx) error {
		return tx.Bucket([]byte("conf")).ForEach(func(key, value []byte) error {
			got = fmt.Appendf(got, "%s %x\n", key, value)
			return nil
		})
	}))
	goldenfile.Check(t, "stable.txt", got)
}
