package cluster

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/broker/vfs/faultfs"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/goldenfile"
)

func TestGoldenBooksOfLaterVersions(t *testing.T) {
	for dir, state := range map[string]bookState{
		"v2": {Version: 2, Finalized: 6, Founding: true, Recovering: true, SupersededBy: "c-r1-0123abcd"},
		"v3": {Version: 3, Finalized: 8, Settled: true, Kafka: map[string]string{"b": "b.felix:9092"}},
	} {
		state.Cluster, state.Node, state.Instance, state.Since = "c", "a", "0123456789abcdef", 17
		state.Brokers = map[string]peerAddress{"b": {"fedcba9876543210", "b.felix:5002"}}
		disk := faultfs.New(1)
		book, err := OpenBook(disk, "/")
		testkit.Must(t, err)
		testkit.Must(t, book.write(state))
		data, err := vfs.ReadFile(disk, "/cluster.json")
		testkit.Must(t, err)
		goldenfile.Check(t, dir+"/cluster.json", data)
		if diff := cmp.Diff(state, openBook(t, "testdata/"+dir).state); diff != "" {
			t.Errorf("read %s (-want +got):\n%s", dir, diff)
		}
	}
}
