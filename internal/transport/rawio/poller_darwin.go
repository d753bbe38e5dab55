package rawio

var parked poller

// poller parks no sockets on this platform, so each reader waits on its own goroutine.
type poller struct{}

func (*poller) add(*Reader) bool  { return false }
func (*poller) interrupt(*Reader) {}
