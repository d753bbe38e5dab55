package sim

// These situations occur in a run of the failover explorer.
const (
	sawReplacedBroker     situation = "a broker joined its cluster with an empty directory"
	sawEmptyCluster       situation = "a site's only broker started on an empty directory"
	sawLostDisk           situation = "a disk was lost permanently"
	sawLostOnlyCopy       situation = "a lost disk had the only copy of an acknowledged record"
	sawReturnedDisk       situation = "an old disk returned"
	sawReturnedOnlyCopy   situation = "a returning disk had the only copy of an acknowledged record"
	sawReturnedShard      situation = "the advice for lost shards led to their return"
	sawLateCluster        situation = "the disk of production's only broker returned after a failover"
	sawLateShard          situation = "a disk returned after its lost shards were abandoned"
	sawLostShardFailover  situation = "the advice for production's lost shards led to a failover"
	sawLostShardResync    situation = "the advice for a standby's lost shards led to a resync"
	sawAnnouncedLoss      situation = "a resync discarded acknowledged records after a warning"
	sawFailbackCommand    situation = "'felix mirror failback' moved the compacted stream's records"
	sawPublishedExport    situation = "an export of the compacted stream was published"
	sawRestoredKey        situation = "a failback restored a key's newest value"
	sawSkippedKey         situation = "a failback skipped a key with a newer value"
	sawPartialFailback    situation = "a stream with a lost shard was failed back"
	sawCompaction         situation = "compaction had removed records"
	sawWaitingCompaction  situation = "compaction was waiting for a consumer group"
	sawCountedGroupLoss   situation = "a group missed records beyond the wait, and counted them"
	sawCompleteKafkaGroup situation = "a Kafka group received every record of the compacted stream"
)

var failoverSituations = []situation{
	sawReplacedBroker, sawEmptyCluster, sawLostDisk, sawLostOnlyCopy, sawReturnedDisk, sawReturnedOnlyCopy, sawReturnedShard,
	sawLateCluster, sawLateShard, sawLostShardFailover, sawLostShardResync, sawAnnouncedLoss, sawFailbackCommand, sawPublishedExport,
	sawRestoredKey, sawSkippedKey, sawPartialFailback, sawCompaction, sawWaitingCompaction, sawCountedGroupLoss, sawCompleteKafkaGroup,
}
