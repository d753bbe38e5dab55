package v1alpha1

// Condition types of a FelixBroker. The operator sets all that apply, starting with the first reconcile.
const (
	// ConditionReady is True for a FelixBroker that serves clients and has a leader in every Raft group, and for a
	// FelixStream that accepts publishes and subscriptions.
	ConditionReady = "Ready"
	// ConditionHealthy is True when all brokers are Active and can serve their shards, no group is under-replicated
	// and no PersistentVolumeClaim is terminating. It is False if sole copies need a PodDisruptionBudget that is rejected.
	ConditionHealthy = "Healthy"
	// ConditionQuorumHealthy is True when the cluster can lose another voter without losing quorum.
	ConditionQuorumHealthy = "QuorumHealthy"
	// ConditionProgressing is True during a rolling update, scaling, drain or resize. False with a reason other than
	// Complete means that a pending change has stalled.
	ConditionProgressing = "Progressing"
	// ConditionScaleSafe is True when the desired size can be reached without losing a replica.
	ConditionScaleSafe = "ScaleSafe"
	// ConditionStorageReady is True when the PersistentVolumeClaims match the spec.
	ConditionStorageReady = "StorageReady"
	// ConditionCertificatesValid is True when all certificates are valid and none is overdue for renewal.
	ConditionCertificatesValid = "CertificatesValid"
	// ConditionAutoscalingActive is True when the autoscaler has fresh metrics and can act on them.
	ConditionAutoscalingActive = "AutoscalingActive"
	// ConditionUDPBuffersSufficient is True when the kernel granted the requested socket buffer sizes.
	ConditionUDPBuffersSufficient = "UDPBuffersSufficient"
	// ConditionHistoryConsistent is False from the detection of a diverged replica until its quarantined data is deleted.
	ConditionHistoryConsistent = "HistoryConsistent"
	// ConditionOIDCRulesRestricted is True when every OIDC rule has a condition, and a separator after a claim in a key prefix.
	ConditionOIDCRulesRestricted = "OIDCRulesRestricted"
	// ConditionPaused is True when reconciliation is paused.
	ConditionPaused = "Paused"
	// ConditionPodTemplateAccepted is True when the operator accepted all of spec.podTemplate.
	ConditionPodTemplateAccepted = "PodTemplateAccepted"
	// ConditionSupported is True when this operator version supports every setting in the spec.
	ConditionSupported = "Supported"
	// ConditionQuorumSpread is False when the loss of one node or zone would cost a Raft group its quorum.
	ConditionQuorumSpread = "QuorumSpread"
	// ConditionDrainSafe is False when nothing keeps a node drain from destroying the only copy of some data, or when the
	// PodDisruptionBudget cannot be applied.
	ConditionDrainSafe = "DrainSafe"
	// ConditionProblemFree is True when the brokers report no problem. Unlike Healthy, it also covers warnings such as a
	// disk that is filling.
	ConditionProblemFree = "ProblemFree"
	// ConditionMirrorHealthy is True when every standby stream follows its source. It is set only with spec.mirror.
	ConditionMirrorHealthy = "MirrorHealthy"
)

// Condition types of every kind, which deployment tools read through the kstatus library. At most one is True, and both
// are False once the spec is in effect.
const (
	// ConditionReconciling is True while the operator is working towards the spec.
	ConditionReconciling = "Reconciling"
	// ConditionStalled is True when the spec is unlikely to take effect without intervention.
	ConditionStalled = "Stalled"
)

// Condition types of a FelixStream, in addition to Ready and Supported.
const (
	// ConditionInSync is True when all replicas of every shard are in sync.
	ConditionInSync = "InSync"
	// ConditionConfigApplied is True when the brokers have confirmed all settings.
	ConditionConfigApplied = "ConfigApplied"
	// ConditionPlaced is True when every shard is fully assigned to brokers and none is being moved.
	ConditionPlaced = "Placed"
	// ConditionDatabaseReachable is True when the brokers can use the stream's database. It is set only with durability
	// Postgres.
	ConditionDatabaseReachable = "DatabaseReachable"
	// ConditionGroupsApplied is True when the brokers have confirmed every entry of spec.groups. It is set only if
	// spec.groups has entries, or a removed entry has not been reset yet.
	ConditionGroupsApplied = "GroupsApplied"
	// ConditionMatchesSpec is True when the stream has the settings that the spec would give a new stream. Otherwise its
	// message names the differences.
	ConditionMatchesSpec = "MatchesSpec"
)

// BrokerConditions returns the condition types of a FelixBroker in status order.
func BrokerConditions() []string {
	return []string{
		ConditionReady, ConditionHealthy, ConditionQuorumHealthy, ConditionProgressing, ConditionScaleSafe,
		ConditionStorageReady, ConditionCertificatesValid, ConditionAutoscalingActive, ConditionUDPBuffersSufficient,
		ConditionPaused, ConditionPodTemplateAccepted, ConditionSupported, ConditionHistoryConsistent, ConditionOIDCRulesRestricted,
		ConditionQuorumSpread, ConditionDrainSafe, ConditionProblemFree, ConditionMirrorHealthy, ConditionReconciling, ConditionStalled,
	}
}

// StreamConditions returns the condition types of a FelixStream in status order. DatabaseReachable appears in the
// status only with durability Postgres, and GroupsApplied only if spec.groups has entries.
func StreamConditions() []string {
	return []string{
		ConditionReady, ConditionInSync, ConditionConfigApplied, ConditionPlaced, ConditionDatabaseReachable, ConditionSupported,
		ConditionGroupsApplied, ConditionReconciling, ConditionStalled, ConditionMatchesSpec,
	}
}

// Reasons that several conditions share.
const (
	ReasonUnknown      = "Unknown"      // no broker could be queried
	ReasonNotSupported = "NotSupported" // this version does not support a setting
	ReasonInvalid      = "Invalid"      // the spec cannot be applied as written
	ReasonHibernated   = "Hibernated"
	ReasonPaused       = "Paused"
	ReasonDeleting     = "Deleting"
	ReasonNameConflict = "NameConflict" // an object or stream of that name has another owner
	ReasonAsExpected   = "AsExpected"   // the condition found no problem
)

// Reasons for the Ready condition of a FelixBroker.
const (
	ReasonServing        = "Serving"
	ReasonQuorumLost     = "QuorumLost"
	ReasonNoBroker       = "NoBroker"       // no broker is ready
	ReasonBootstrapping  = "Bootstrapping"  // the cluster is forming for the first time
	ReasonForeignCluster = "ForeignCluster" // the brokers report another cluster's ID
)

// Reasons for the Healthy and QuorumHealthy conditions.
const (
	ReasonUnderReplicated    = "UnderReplicated"
	ReasonBrokerDown         = "BrokerDown"
	ReasonBrokerJoining      = "BrokerJoining"
	ReasonDiskFull           = "DiskFull"
	ReasonShardsLost         = "ShardsLost"         // Durable shards were on a volume that has been replaced
	ReasonShardUnavailable   = "ShardUnavailable"   // a broker cannot open, read or append to a shard
	ReasonInsufficientMemory = "InsufficientMemory" // the state of a shard does not fit in its broker's memory
	ReasonBackgroundFailing  = "BackgroundFailing"  // snapshots, retention or other background work keeps failing
	ReasonProblemReported    = "ProblemReported"    // see status.problems; also the reason why ProblemFree is False
	ReasonAtQuorumEdge       = "AtQuorumEdge"       // one more failure would lose quorum
	ReasonLeaderless         = "Leaderless"         // a group has no leader
	ReasonUpstreamTrouble    = "UpstreamTrouble"    // the relays report a problem with their upstream cluster
	ReasonNotReplicated      = "NotReplicated"      // configured with one voter, so no failure is tolerated
)

// Reasons for the Progressing and ScaleSafe conditions.
const (
	ReasonComplete            = "Complete"
	ReasonCreating            = "Creating"
	ReasonRolling             = "Rolling"
	ReasonScalingUp           = "ScalingUp"
	ReasonScalingDown         = "ScalingDown"
	ReasonDraining            = "Draining"
	ReasonDrainBlocked        = "DrainBlocked" // no other broker can receive a shard or replica of a draining broker
	ReasonHibernating         = "Hibernating"
	ReasonWaking              = "Waking"
	ReasonTerminating         = "Terminating" // waiting for a pod to terminate
	ReasonRestoring           = "Restoring"   // a lost broker is being replaced, or a restore or recovery is running
	ReasonChangingQuorum      = "ChangingQuorum"
	ReasonRebalancing         = "Rebalancing"
	ReasonBrokerNotRecovering = "BrokerNotRecovering"
	ReasonWaitingForSync      = "WaitingForSync"
	ReasonSupervised          = "Supervised" // waiting for a user to delete the metadata leader's pod
	ReasonOnDelete            = "OnDelete"   // waiting for a user to delete outdated pods
	ReasonInsufficientBrokers = "InsufficientBrokers"
	ReasonAtMinimum           = "AtMinimum"  // spec.replicas is below the voters or the replication factor, which apply instead
	ReasonPodRefused          = "PodRefused" // a quota or an admission policy rejects a broker pod
	ReasonFailed              = "Failed"     // an action failed and will be retried
)

// Reasons for the StorageReady condition.
const (
	ReasonResizing          = "Resizing"
	ReasonClassCannotExpand = "ClassCannotExpand"
	ReasonClaimLost         = "ClaimLost"
	ReasonClaimTerminating  = "ClaimTerminating" // a PVC was deleted and disappears when its pod stops
	ReasonClaimMissing      = "ClaimMissing"     // a stopped broker has no PVC, but its PersistentVolume still exists
	ReasonClaimOutdated     = "ClaimOutdated"    // a PVC has another StorageClass or a larger size than the spec
	ReasonClaimPending      = "ClaimPending"
	ReasonMemoryOnly        = "MemoryOnly" // spec.storage is unset
)

// Reasons for the CertificatesValid condition.
const (
	ReasonRotatingCA     = "RotatingCA"
	ReasonExpiringSoon   = "ExpiringSoon"
	ReasonExpired        = "Expired"
	ReasonIssuerNotReady = "IssuerNotReady"
	ReasonSecretMissing  = "SecretMissing"
)

// Reasons for the AutoscalingActive condition.
const (
	ReasonOff            = "Off"
	ReasonMetricsMissing = "MetricsMissing"
	ReasonAtLimit        = "AtLimit"
	ReasonCooldown       = "Cooldown"
	ReasonHeld           = "Held" // a scale-down is postponed until another operation has finished

	ReasonScalingIneffective = "ScalingIneffective" // a broker is above a target, and more brokers cannot relieve it
	ReasonInsufficientSpace  = "InsufficientSpace"  // the brokers that a scale-down would leave lack disk space

	ReasonSpreading    = "Spreading"    // a pod is above a target, and its load is moving to other pods
	ReasonCannotSpread = "CannotSpread" // a pod is above a target, and keeps its load although there are enough pods
)

// Reasons for the HistoryConsistent condition.
const (
	ReasonDiverged    = "Diverged"    // a replica conflicts with the majority and is not quarantined yet
	ReasonQuarantined = "Quarantined" // a broker retains the data of a diverged replica
)

// Reasons for the QuorumSpread condition.
const (
	ReasonMajorityOnNode = "MajorityOnNode"
	ReasonMajorityInZone = "MajorityInZone"
)

// Reasons for the DrainSafe condition.
const (
	ReasonSoleCopies       = "SoleCopies"       // evictions wait until the sole copies have left a cordoned node
	ReasonBudgetNotApplied = "BudgetNotApplied" // the desired PodDisruptionBudget is not in effect; also a reason for Healthy
	ReasonDrainsUnguarded  = "DrainsUnguarded"  // the operator cannot observe cordons
	ReasonKeepPolicy       = "KeepPolicy"       // spec.storage.whenCordoned is Keep
	ReasonPodNotReady      = "PodNotReady"      // a broker with sole copies has no ready pod
)

// Reasons for the MirrorHealthy condition.
const (
	ReasonMirrorStarting    = "MirrorStarting"
	ReasonMirrorDown        = "MirrorDown"    // the mirror's pod cannot run or does not respond
	ReasonMirrorStopped     = "MirrorStopped" // a stream cannot be copied until a user intervenes
	ReasonSourceUnreachable = "SourceUnreachable"
	ReasonLagging           = "Lagging"
	ReasonPromoting         = "Promoting"
)

// ReasonBroadRule is the reason why OIDCRulesRestricted is False.
const ReasonBroadRule = "BroadRule"

// Reasons for the UDPBuffersSufficient, Paused and PodTemplateAccepted conditions.
const (
	ReasonKernelLimit = "KernelLimit"
	ReasonReconciling = "Reconciling" // reconciliation is not paused
	ReasonRefused     = "Refused"     // part of the pod template was ignored
)

// Reasons for the conditions of a FelixStream.
const (
	ReasonBrokerNotFound = "BrokerNotFound"
	ReasonBrokerNotReady = "BrokerNotReady"
	ReasonNotGranted     = "NotGranted"    // the FelixBroker is in another namespace, and does not admit this one
	ReasonAlreadyExists  = "AlreadyExists" // the stream exists and cannot be adopted
	ReasonNotCreated     = "NotCreated"    // the stream does not exist on the brokers
	ReasonApplied        = "Applied"
	ReasonApplying       = "Applying"
	ReasonDrifted        = "Drifted" // the stream differs from the spec and driftPolicy is Report
	ReasonNoLeader       = "NoLeader"
	ReasonPlaced         = "Placed"
	ReasonMoving         = "Moving"
	ReasonSecretNotFound = "SecretNotFound" // the Secret is missing or lacks LabelPostgres
	ReasonSecretInvalid  = "SecretInvalid"  // the Secret contains no connection string
	ReasonNeedsStorage   = "NeedsStorage"   // the stream needs a disk, but the brokers have no volumes
	ReasonSingleCopy     = "SingleCopy"     // the stream would have one copy, and the spec does not accept that
	ReasonKeyEviction    = "KeyEviction"    // the size limit could remove current values, and the spec does not accept that
	ReasonAwaitingMirror = "AwaitingMirror" // the mirror has not created the stream yet
	ReasonStandby        = "Standby"        // the stream is a read-only copy of another cluster's stream
	ReasonDrill          = "Drill"          // a failover drill has made a standby writable; also a reason for MirrorHealthy
	ReasonExtraShards    = "ExtraShards"    // the stream has more shards than the spec
	ReasonSettingsKept   = "SettingsKept"   // the stream keeps settings that the spec omits

	ReasonDatabaseUnreachable = "DatabaseUnreachable" // the database is unreachable or unusable
)

// Reasons returns all condition reasons.
func Reasons() []string {
	return []string{
		ReasonUnknown, ReasonNotSupported, ReasonInvalid, ReasonHibernated, ReasonPaused, ReasonDeleting,
		ReasonNameConflict, ReasonAsExpected,
		ReasonServing, ReasonQuorumLost, ReasonNoBroker, ReasonBootstrapping, ReasonForeignCluster,
		ReasonUnderReplicated, ReasonBrokerDown, ReasonBrokerJoining, ReasonDiskFull, ReasonAtQuorumEdge, ReasonLeaderless,
		ReasonNotReplicated, ReasonUpstreamTrouble, ReasonShardsLost, ReasonShardUnavailable, ReasonInsufficientMemory, ReasonBackgroundFailing,
		ReasonProblemReported,
		ReasonComplete, ReasonCreating, ReasonRolling, ReasonScalingUp, ReasonScalingDown, ReasonDraining,
		ReasonHibernating, ReasonWaking, ReasonTerminating, ReasonRestoring, ReasonChangingQuorum, ReasonRebalancing,
		ReasonBrokerNotRecovering, ReasonWaitingForSync, ReasonSupervised, ReasonOnDelete, ReasonInsufficientBrokers,
		ReasonPodRefused, ReasonFailed, ReasonDrainBlocked,
		ReasonResizing, ReasonClassCannotExpand, ReasonClaimLost, ReasonClaimTerminating, ReasonClaimMissing, ReasonClaimOutdated, ReasonClaimPending, ReasonMemoryOnly,
		ReasonRotatingCA, ReasonExpiringSoon, ReasonExpired, ReasonIssuerNotReady, ReasonSecretMissing,
		ReasonOff, ReasonMetricsMissing, ReasonAtLimit, ReasonCooldown, ReasonHeld, ReasonScalingIneffective, ReasonInsufficientSpace,
		ReasonSpreading, ReasonCannotSpread, ReasonAtMinimum,
		ReasonDiverged, ReasonQuarantined, ReasonBroadRule, ReasonMajorityOnNode, ReasonMajorityInZone,
		ReasonSoleCopies, ReasonBudgetNotApplied, ReasonDrainsUnguarded, ReasonKeepPolicy, ReasonPodNotReady,
		ReasonKernelLimit, ReasonReconciling, ReasonRefused,
		ReasonBrokerNotFound, ReasonBrokerNotReady, ReasonAlreadyExists, ReasonNotCreated, ReasonApplied, ReasonApplying,
		ReasonDrifted, ReasonNoLeader, ReasonPlaced, ReasonMoving, ReasonSecretNotFound, ReasonSecretInvalid, ReasonNeedsStorage,
		ReasonSingleCopy, ReasonKeyEviction, ReasonNotGranted,
		ReasonDatabaseUnreachable, ReasonAwaitingMirror, ReasonStandby, ReasonDrill, ReasonExtraShards, ReasonSettingsKept,
		ReasonMirrorStarting, ReasonMirrorDown, ReasonMirrorStopped, ReasonSourceUnreachable, ReasonLagging, ReasonPromoting,
	}
}
