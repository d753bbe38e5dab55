package shardstate

import (
	"fmt"
	"testing"

	"felix.dev/felix/internal/testkit"
)

var sampleFollowed = Followed{Oldest: 1, Trimmed: 2, Point: 3, Purged: 4, CopyCleaned: 5, CopyPurged: 6, Missed: 7}

func TestGoldenStandby(t *testing.T) {
	b, got := new(State).Begin(), ""
	for _, c := range []Command{Role{true, 9}.Command(), sampleFollowed.Command([]byte("h")).OnStandby(9)} {
		testkit.Must(t, b.Run(c, Input{Next: 8}).Err)
		got += fmt.Sprintf("%d %x\n", c.Machine, c.Data)
	}
	for _, c := range b.Changes() {
		got += fmt.Sprintf("%s:%d:%x\n", c.Key, c.Version, c.Value)
	}
	const want = `51 010000000000000009
52 350000000000000009000000000000000100000000000000020000000000000003000000000000000400000000000000050000000000000006000000000000000768
complete:8:
role:9:01
source:1:00000000000000040000000000000007
trim:2:68
compaction:3:0000000000000000
copy_cleaned:5:
purged:6:
`
	if got != want {
		t.Errorf("encode commands and entries: got\n%swant\n%s", got, want)
	}
	if got := b.Finish().Followed(); got != sampleFollowed {
		t.Errorf("Followed: got %+v, want %+v", got, sampleFollowed)
	}
}

func FuzzStandbyCommands(f *testing.F) {
	f.Add(sampleFollowed.Command(nil).OnStandby(9).Data)
	f.Add(Role{false, 8}.Command().Data)
	f.Add(Command{Machine: MachineLoad, Data: AppendChanges(nil, Change{Key: KeyRole, Deleted: true})}.OnStandby(9).Data)
	f.Fuzz(func(t *testing.T, data []byte) {
		b, role := new(State).Begin(), Role{true, 9}
		b.Run(role.Command(), Input{})
		for _, id := range []MachineID{MachineOnStandby, MachineFollow, MachineRole} {
			if b.Run(Command{Machine: id, Data: data}, Input{}); b.Role() != role && (id != MachineRole || b.Role().Epoch <= role.Epoch) {
				t.Errorf("run %x on machine %d: got role %+v, want %+v", data, id, b.Role(), role)
			}
		}
	})
}
