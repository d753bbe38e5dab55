package replica

import (
	"context"
	"net"
)

// minSourcesInPlace is how many peers must offer a corrupt log's records before that log is emptied. It is not a share
// of the members, because those include learners and the dead replicas that the learners replace.
const minSourcesInPlace = 2

// canFetchAll reports whether each needed record is readable at one of the nodes. It discards the records. An offer
// alone proves little, because a peer finds its own corruption only by reading.
func (f *backfill) canFetchAll(ctx context.Context, nodes []string) bool {
	at := f.oldest
	read := func(c net.Conn) error {
		for at < f.upTo && ctx.Err() == nil {
			p, err := f.requestPage(ctx, c, at)
			switch n := len(p.records); {
			case err != nil:
				return err
			case p.status == statusTooOld && p.oldest > at:
				at = p.oldest
			case p.status == statusOK && n > 0 && p.records[n-1].Next() > at:
				at = p.records[n-1].Next()
			default:
				return errNoRecords
			}
		}
		return ctx.Err()
	}
	for {
		before := at
		for _, node := range nodes {
			if f.withConn(ctx, node, read) == nil {
				return true
			}
		}
		if at == before {
			return false
		}
	}
}
