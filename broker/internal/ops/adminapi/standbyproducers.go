package adminapi

import (
	"bytes"
	"context"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/lifecycle/backend"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/internal/base/codec"
)

// producersTag is the first byte of a producersCursor. The cursors of other scopes begin with 1.
const producersTag = 2

// producersCursor identifies the final producer table of a demoted shard. A page is the cursor followed by the table.
func producersCursor(source string, shard uint32, turn, end uint64) []byte {
	return codec.AppendField(codec.AppendUvarints([]byte{producersTag}, uint64(shard), turn, end), []byte(source))
}

// readProducers returns the page for the cursor in req.Records, or nil if the shard has no producers.
func (req *logRequest) readProducers(ctx context.Context, e *catalog.Entry, s *backend.Shard) ([]byte, error) {
	if err := s.ConfirmMark(ctx); err != nil {
		return nil, err
	}
	if !e.Mirror.Standby || !s.Role().Standby {
		return nil, unavailableError("stream %s is not demoted on this broker", e.Spec.Name)
	}
	end := s.Mark()
	cursor := producersCursor(e.Incarnation, req.Shard, e.Mirror.Turn, end)
	if !bytes.Equal(cursor, req.Records) {
		return nil, fatalError(admin.CodeConflict, "the standby does not follow shard %d to offset %d in turn %d", req.Shard, end, e.Mirror.Turn)
	}
	table, err := s.ExportProducers()
	if len(table) == 0 {
		return nil, err
	}
	return append(cursor, table...), nil
}

// importProducers stores the page in req.Records. Without a page, it returns the cursor.
func (req *logRequest) importProducers(ctx context.Context, e *catalog.Entry, s *backend.Shard) ([]byte, error) {
	ctx, err := req.enterStandby(ctx, e, s)
	if err != nil {
		return nil, err
	}
	end := s.Mark()
	cursor := producersCursor(e.Mirror.Peer, req.Shard, e.Mirror.Turn+1, end)
	if len(req.Records) == 0 {
		return cursor, nil
	}
	table, ok := bytes.CutPrefix(req.Records, cursor)
	if !ok {
		return nil, fatalError(admin.CodeConflict, "the producers are not those of the demoted source of shard %d at offset %d", req.Shard, end)
	}
	in := stream.Import{Epoch: req.RoleEpoch, Producers: table, ProducersAt: end}
	if err := in.CheckProducers(); err != nil {
		return nil, fatalError(admin.CodeInvalidRequest, "%v", err)
	}
	_, err = s.Archive.Import(ctx, in)
	return nil, err
}
