package transfer

import "felix.dev/felix/broker/route"

// oldCopyState is the progress of an old copy's cleanup.
type oldCopyState int

const (
	copyUnconfirmed oldCopyState = iota // the copy may exist, and the owner has not confirmed it yet
	copyRetained                        // the owner has rejected the copy, cannot verify it, or has lost the shard
)

// OldCopies counts the copies that moves have left on this broker. unconfirmed copies are deleted once their owners have
// verified their own logs. retained copies may be the only intact ones. It does not block.
//
// On a draining or cordoned broker, a shard that is still being sent counts as unconfirmed. A status whose catalog is newer than
// this count therefore never shows a drained broker without its last copy.
func (s *Service) OldCopies() (unconfirmed, retained int) {
	st, self := s.Cluster.State(), s.node
	broker, _ := st.Broker(self)
	for item, state := range s.oldCopies.Range {
		key, _ := item.(route.Key)
		e := st.ByIncarnation(key.Incarnation)
		if e == nil || e.Deleting || int(key.Shard) >= len(e.Places) {
			s.oldCopies.Delete(item)
			continue
		}
		switch p := e.Places[key.Shard]; {
		case p.Moving == self, p.Owner == self && (p.Moving == "" || broker.AcceptsShards()):
		case state == copyRetained:
			retained++
		default:
			unconfirmed++
		}
	}
	return unconfirmed, retained
}
