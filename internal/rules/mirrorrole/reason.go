package mirrorrole

// The reasons.
const (
	Switch        = "switch"
	SwitchAborted = "switch_aborted"
	Failover      = "failover"
	Drill         = "drill"
	SourceDeleted = "source_deleted"
	Incomplete    = "incomplete"
)
