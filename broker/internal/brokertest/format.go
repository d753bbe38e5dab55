package brokertest

import (
	"errors"
	"path"
	"strings"
	"testing"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/base/capability"
	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

// ThisFormat is the highest format version that this release supports.
const ThisFormat = int(capability.Latest)

// WantFormat checks the format versions that each node reports.
func WantFormat(t *testing.T, finalized, supported int, nodes ...*simcluster.Node) {
	t.Helper()
	for _, n := range nodes {
		if v, err := n.Admin().FormatVersions(t.Context()); err != nil || v.Finalized != finalized || v.Supported != supported {
			t.Fatalf("%s reports %+v, %v; want %d finalized and %d supported", n.Name, v, err, finalized, supported)
		}
	}
}

// WantNotFinalized checks that err asks the user to finalize the upgrade.
func WantNotFinalized(t *testing.T, err error) {
	t.Helper()
	e, ok := errors.AsType[*admin.Error](err)
	if !ok || e.Code != admin.CodeRefused || e.Detail == nil || e.Detail.Reason != "not_finalized" || !strings.Contains(e.Message, "felix cluster finalize") {
		t.Fatalf("got %v, want an error that names the command", err)
	}
}

// MarkBaseline gives a stopped standalone broker the marker that an upgrade from 0.1.0 leaves.
func MarkBaseline(t *testing.T, n *simcluster.Node) {
	t.Helper()
	testkit.Must(t, vfs.MkdirAllSync(n.Disk(), simcluster.DataDir, 0o750))
	testkit.Must(t, vfs.WriteFileAtomic(n.Disk(), path.Join(simcluster.DataDir, "unfinalized"), nil, 0o640))
}

// CreateBaselineStream gives a stopped member the data of a standalone broker in the baseline format, with one stream.
func CreateBaselineStream(t *testing.T, n *simcluster.Node, name string) {
	t.Helper()
	member := n.Config.Cluster
	n.Config.Cluster = nil
	MarkBaseline(t, n)
	CreateStream(t, n.Start(), admin.StreamSpec{Name: Named(name)})
	n.Stop()
	n.Config.Cluster = member
}
