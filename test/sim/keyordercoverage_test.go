package sim

// These situations occur in a run of the key model while tables are open.
const (
	sawCrash            situation = "a leader crashed"
	sawFailover         situation = "a new leader accepted writes"
	sawAddition         situation = "shards were added"
	sawMixedWriters     situation = "a settled key had native and Kafka writes in different shards"
	sawTrim             situation = "a shard was trimmed"
	sawSizeLimit        situation = "a size limit removed records"
	sawViewEviction     situation = "a broker's views lost entries for lack of memory"
	sawExpiredTombstone situation = "the tombstone of an offline table's key expired"
	sawRestore          situation = "a backup was restored"
	sawPlannedPromotion situation = "a standby was promoted"
	sawForcedPromotion  situation = "a standby was promoted by force"
	sawLostValue        situation = "a table had a value that a restore or promotion then lost"
	sawFollower         situation = "a follower served a table"
	sawRelay            situation = "a relay served a table"
	sawReset            situation = "an SSE table was reset"
	sawRemovedValue     situation = "a settled table lacked a value that retention had removed"
	sawOutdatedValue    situation = "a settled table had another shard's older value, because retention had removed the last"
	sawRacingValueRead  situation = "a write was acknowledged during a value read"
	sawSettledGo        situation = "a Go table settled"
	sawSettledSSE       situation = "an SSE table settled"
)

var keyOrderSituations = []situation{
	sawSettledGo, sawSettledSSE, sawCrash, sawFailover, sawAddition, sawMixedWriters, sawTrim, sawSizeLimit, sawViewEviction,
	sawExpiredTombstone, sawRestore, sawPlannedPromotion, sawForcedPromotion, sawLostValue, sawFollower, sawRelay, sawReset,
	sawRemovedValue, sawOutdatedValue, sawRacingValueRead,
}
