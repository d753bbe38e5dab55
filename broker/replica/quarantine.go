package replica

import (
	"errors"
	"fmt"
	"iter"

	"felix.dev/felix/broker/quorum"
)

var _ quorum.Quarantiner = (*Group)(nil)

// Quarantine implements quorum.Quarantiner. It also moves shards that were opened only by the diverged entries, so that
// a later shard with the same key does not find their records.
func (g *Group) Quarantine(dir string, snapshot []byte, commands iter.Seq2[[]byte, error]) error {
	if g.cfg.QuarantineLogs == nil {
		return errors.New("replica: config: QuarantineLogs is required to rebuild a diverged replica")
	}
	var keys []ShardKey
	if snapshot != nil {
		m, err := parseManifest(g.cfg.Group, snapshot)
		if err != nil {
			return err
		}
		for i := range m.shards {
			keys = append(keys, m.shards[i].Key)
		}
	}
	for data, err := range commands {
		if err != nil {
			return fmt.Errorf("replica: group %d: list shards: %w", g.cfg.Group, err)
		}
		if len(data) < entryHeaderLen || data[0] != entryVersion || data[1] != kindOpen {
			continue
		}
		if c, err := readChange(kindOpen, data[entryHeaderLen:]); err == nil { // an undecodable entry was never applied and opened no shard
			keys = append(keys, c.Key)
		}
	}
	return g.cfg.QuarantineLogs(dir, keys)
}

// isVerified reports whether the replica is known to share its group's history.
func (g *Group) isVerified() bool { return g.started.Load() && !g.State().Unverified }
