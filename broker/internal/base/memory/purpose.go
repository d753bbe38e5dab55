package memory

// Purpose is a use of memory.
type Purpose uint8

// The purposes. Rings and Shapes can be reclaimed. State, Shards, Retained and Producers are stored data.
const (
	Rings         Purpose = iota // tail rings and their indexes
	Shapes                       // records encoded for subscribers
	State                        // caches, commit state and consumer groups
	Shards                       // the fixed cost of open shards
	Retained                     // records of Memory streams that reject publishes instead of evicting
	Connections                  // the fixed cost of client connections
	Subscriptions                // the fixed cost of subscriptions
	Ingress                      // requests that are being received or committed, and receive windows
	Egress                       // history pages, large frames, responses and the send queues of sockets
	Replication                  // Raft and write-ahead log buffers
	Backlog                      // records of Memory streams that blocking subscribers have not received
	Producers                    // the state of idempotent producers

	// NumPurposes is the number of purposes, for use with range.
	NumPurposes
)

var purposeNames = [NumPurposes]string{
	"rings", "shapes", "state", "shards", "retained", "connections", "subscriptions", "ingress", "egress", "replication", "backlog",
	"producers",
}

// String returns the name used in metrics and errors.
func (p Purpose) String() string { return purposeNames[p] }

// ShardBytes is charged to Shards for each open shard.
const ShardBytes = 16 << 10

// maxProducerBytes limits Producers on a large broker, because every Raft snapshot encodes its group's producers.
const maxProducerBytes = 256 << 20

// Percentages of the budget.
const (
	// storedPercent limits stored data.
	storedPercent = 40
	// lastingPercent limits stored data, connections and subscriptions together. The rest is for requests and rings.
	lastingPercent = 65
	// backlogPercent limits Backlog, which is separate from stored data because subscribers control its size.
	backlogPercent = 15
	// overfullPercent replaces lastingPercent for clients of a broker that has loaded more than storedPercent.
	overfullPercent = 115
	// guaranteedPercent is available to each purpose except State and Retained, whatever the others use.
	guaranteedPercent = 5
)

// Usage is the number of bytes charged for each purpose.
type Usage [NumPurposes]int64

// Total returns the sum over all purposes.
func (u *Usage) Total() (total int64) {
	for _, n := range u {
		total += n
	}
	return total
}

// Stored returns the bytes that only deletion or expiry frees.
func (u *Usage) Stored() int64 { return u[State] + u[Shards] + u[Retained] + u[Producers] }

// limitFor returns the most that p may use of a budget, given the usage of the other purposes. It assumes that
// reclaimable memory is free.
func (u *Usage) limitFor(p Purpose, budget int64) int64 {
	stored := u.Stored()
	lasting := stored + u[Connections] + u[Subscriptions]
	free := budget - (u.Total() - u[Rings] - u[Shapes])
	switch p {
	case State, Retained:
		return max(0, u[p]+min(percent(budget, storedPercent)-stored, percent(budget, lastingPercent)-lasting))
	case Producers:
		return min(percent(budget, storedPercent)/4, maxProducerBytes)
	case Backlog:
		free = min(free, percent(budget, backlogPercent)-u[p])
	case Shards:
		free = min(percent(budget, storedPercent)-stored, percent(budget, lastingPercent)-lasting)
	case Connections, Subscriptions:
		excess := max(stored-percent(budget, storedPercent), 0)
		free = min(percent(budget, lastingPercent)+excess, percent(budget, overfullPercent)) - lasting
	case Rings, Shapes:
		free = budget - u.Total()
	default:
	}
	return max(u[p]+free, percent(budget, guaranteedPercent))
}

func percent(n, p int64) int64 { return n / 100 * p }
