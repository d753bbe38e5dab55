package replica

import (
	"errors"
	"slices"

	"felix.dev/felix/internal/format/shardstate"
	"felix.dev/felix/internal/format/statelog"
)

// minRetainedSums is the minimum number of recent state checksums that a replica retains.
const minRetainedSums = 512

// StateSum is the checksum of a shard's state at one revision.
type StateSum struct {
	Revision uint64 `json:"revision"`
	Sum      uint64 `json:"sum"`
}

// StateDigest lets replicas compare their state while it changes.
type StateDigest struct {
	// Applied is the index of the last entry that wrote to the shard.
	Applied uint64 `json:"applied"`
	// Sums are the checksums of recent revisions, oldest first. The last is the checksum of the current state.
	Sums []StateSum `json:"sums"`
}

// rememberSum records the checksum of a state revision that was just replaced. The caller must hold positionMu.
func (s *shard) rememberSum(old *shardstate.State) {
	if len(s.sums) == 2*minRetainedSums {
		s.sums = slices.Delete(s.sums, 0, minRetainedSums)
	}
	s.sums = append(s.sums, StateSum{old.Revision(), old.Sum()})
}

// StateDigest returns the recent checksums of a shard's state. It also verifies the state file. If the file is missing
// or corrupt, StateDigest rewrites it from memory and still returns the error.
func (g *Group) StateDigest(key ShardKey) (StateDigest, error) {
	s := g.find(key)
	if s == nil {
		return StateDigest{}, ErrNoShard
	}
	if err := errors.Join(s.repairCause(), s.notLoaded()); err != nil {
		return StateDigest{}, err
	}
	s.positionMu.Lock()
	d := StateDigest{s.applied.Load(), append(slices.Clone(s.sums), StateSum{s.Tables().Revision(), s.Tables().Sum()})}
	s.positionMu.Unlock()
	err := s.verifyStateFile()
	if statelog.Lost(err) {
		g.cfg.Log.Error("the shard's state file is corrupt; rewriting it", "shard", key, "err", err)
		err = errors.Join(err, s.saveCurrent())
	}
	return d, err
}

func (s *shard) verifyStateFile() error {
	s.saveMu.Lock()
	defer s.saveMu.Unlock()
	if s.savedRevision == 0 {
		return nil
	}
	dir, err := s.stateDir()
	if err == nil {
		err = dir.Verify()
	}
	if statelog.Lost(err) {
		s.savedRevision = 0
	}
	return err
}

// Compare reports whether two replicas have the same state at their newest common revision. ok is false if the digests
// have no revision in common.
func (d StateDigest) Compare(other StateDigest) (equal, ok bool) {
	for a, b := d.Sums, other.Sums; len(a) > 0 && len(b) > 0; {
		switch x, y := a[len(a)-1], b[len(b)-1]; {
		case x.Revision == y.Revision || d.Applied == other.Applied:
			return x == y, true
		case x.Revision > y.Revision:
			a = a[:len(a)-1]
		default:
			b = b[:len(b)-1]
		}
	}
	return false, false
}
