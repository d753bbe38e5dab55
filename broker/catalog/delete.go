package catalog

// Delete deletes a stream. The ends parameter lists, for each shard, the offset that the next record would have had. A
// tombstone makes the next stream of that name start above these offsets. The new stream therefore rejects every cursor
// of the deleted stream as too old, including a cursor at the final offset. All clients handle that error.
//
// Delete returns the removed entry. The caller must remove the stream's data.
func (c *Catalog) Delete(n Name, ends []uint64) (Entry, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	r, err := c.applyAndCommit(DeleteStream{Name: n, Ends: ends})
	if err != nil {
		return Entry{}, err
	}
	delete(c.requestedOffsets, r.Entry.Incarnation)
	return *r.Entry, nil
}
