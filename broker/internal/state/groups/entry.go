package groups

import "felix.dev/felix/broker/wire"

// status is the state of an open record, which is one that the group has read but not finished. The values are part of
// the stored format.
type status uint8

const (
	available status = iota // ready for the next poll
	claimed                 // delivered to a consumer, which must settle it by the deadline
	delayed                 // failed, and unavailable until the deadline
	reserved                // claimed by a consumer that reconnected; redelivered on its new connection
	waiting                 // behind another record of its key
	parked                  // the head of a key that may have older records in another shard; see handover
	finished                // about to be removed from its page; never stored
)

// flags describe an open record. The values are part of the stored format.
type flags uint8

const (
	redriven     flags = 1 << iota // moved back from the dead letters
	copied                         // the group stores a copy of the record
	expiryCounts                   // an expiry of the current claim is a failed attempt
	suspect                        // the record may have crashed a consumer
	exhausted                      // an expiry used the last attempt, so the next poll creates a dead letter
	rescan                         // a waiting record of this head's key has a lower offset
	revoked                        // a seek ended the claim, which holds its key until it is settled or expires
	allFlags     = revoked<<1 - 1
)

// owner identifies a named consumer (member is a hash of its subject and name) on one connection. It is zero for an
// anonymous consumer. See also runOwner.
type owner struct{ member, connection uint64 }

// delivery is the state of an open record. Records that were claimed together have equal values.
type delivery struct {
	status   status
	flags    flags
	expiries uint8  // claims that expired without counting as failures
	attempts uint32 // deliveries; identifies the current claim
	failures uint32
	awaits   uint32    // 0 unless the record waits for other shards; then the addition whose fence they must reach, noFence or heldElsewhere
	rank     wire.Rank // 0 for a redriven record, or one without a key; see handover
	limit    uint32    // the limit on failures that a poll set; 0 selects the group's policy
	deadline uint64    // end of the claim or delay in Unix milliseconds; otherwise 0
	skipped  uint64    // number of offsets just before this record that were passed over without delivery
	owner    owner
}

func (d *delivery) has(f flags) bool { return d.flags&f != 0 }

func (d *delivery) set(s status, deadline uint64) {
	d.status, d.deadline, d.owner = s, deadline, owner{}
	d.flags &^= expiryCounts
}

func (d *delivery) isClaimed() bool { return d.status == claimed || d.status == reserved }

// isBlocked reports whether the record cannot be delivered until other records are finished.
func (d *delivery) isBlocked() bool { return d.status == waiting || d.status == parked }

// awaitsShards reports whether the record must not be delivered until a check of the other shards releases it.
func (d *delivery) awaitsShards() bool { return d.awaits != 0 }

type entry struct {
	offset uint64
	// key is a hash of the record's key in an ordered group. It is 0 if the record is not ordered.
	key uint64
	// followers is, for the head of a key, at least the number of the key's waiting records.
	followers uint32
	delivery
}

// isHead reports whether e is the first open record of a key.
func (e *entry) isHead() bool { return e.key != 0 && e.status != waiting && e.status != finished }
