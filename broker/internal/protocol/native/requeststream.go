package native

// HasRequestStream reports whether the client has a multiplexed stream for shard requests open.
func (c *Conn) HasRequestStream() bool { return c.multiplexed.Load() > 0 }
