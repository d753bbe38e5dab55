package quorum

import (
	"errors"

	"github.com/hashicorp/raft"
)

// ErrCompacted means that an entry is no longer in the log.
var ErrCompacted = errors.New("quorum: the entry was removed from the log")

// Entry reads an applied entry again. The data is nil if the entry was not passed to Machine.Apply, and must not be
// modified. An entry stays in the log until a snapshot includes it.
func (g *Group) Entry(index uint64) (term uint64, data []byte, err error) {
	m, ok := g.log.metaAt(index)
	if !ok || m.term == 0 {
		return 0, nil, ErrCompacted
	}
	if m.typ == raft.LogCommand {
		if data, err = g.log.load(index, m.term); errors.Is(err, raft.ErrLogNotFound) {
			err = ErrCompacted
		}
	}
	return m.term, data, err
}
