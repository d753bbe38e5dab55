package shardstate

// BarrierCommand returns a command that changes nothing. Its result is the uint64 offset that follows all earlier
// publishes, including those in flight. The shard reaches that offset without another write. It requires format version 9.
func BarrierCommand() Command { return Command{Machine: barrierMachine, Appends: true} }

var barrierMachine = Register(MachineBarrier, func(tx *Tx, _ []byte) (any, error) { return tx.End(), nil })
