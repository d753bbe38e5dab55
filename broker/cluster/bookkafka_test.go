package cluster

import (
	"strings"
	"testing"

	"felix.dev/felix/broker/quorum"
	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/broker/vfs/faultfs"
	"felix.dev/felix/internal/testkit"
)

func TestKafkaAddressesGolden(t *testing.T) {
	const want = `{"version":1,"cluster":"c","node":"n1","instance":"i","kafka":{"n2":"host:9092"}}`
	disk := faultfs.New(1)
	book, err := OpenBook(disk, "/")
	testkit.Must(t, err)
	testkit.Must(t, book.setCluster("c", quorum.Server{Node: "n1", Instance: "i"}, false))
	testkit.Must(t, book.SetKafkaAddresses(map[string]string{"n2": "host:9092"}))
	data, err := vfs.ReadFile(disk, "/"+BookName)
	testkit.Must(t, err)
	if got := strings.Join(strings.Fields(string(data)), ""); got != want {
		t.Errorf("%s: got %s, want %s", BookName, got, want)
	}
}
