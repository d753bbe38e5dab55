package grouppolicy

// ReasonShared is the reason of an extend action that undoes start, because other handlers are about to run beside the
// suspect. Older brokers ignore it.
const ReasonShared = "shared"
