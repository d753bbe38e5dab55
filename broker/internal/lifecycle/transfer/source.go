package transfer

import (
	"context"
	"errors"
	"net"

	"felix.dev/felix/broker/cluster"
	"felix.dev/felix/broker/peer"
	"felix.dev/felix/broker/replica"
	"felix.dev/felix/internal/format/shardstate"
)

// source is the destination's connection to a shard's owner.
type source struct {
	peers    *peer.Transport
	move     *cluster.ShardMove
	conn     net.Conn
	legacy   bool // the owner runs an earlier release, so records are read with methodPage
	noStatus bool // the owner runs an earlier release without methodStatus and methodChanges
	hasState bool // the owner's last response reported that the shard has key-value state
}

func (s *source) key() replica.ShardKey {
	return replica.ShardKey{Incarnation: s.move.Entry.Incarnation, Shard: s.move.Shard}
}

func (s *source) request(from uint64) pageRequest {
	return pageRequest{Incarnation: s.move.Entry.Incarnation, Shard: s.move.Shard, OwnerEpoch: s.move.Epoch, From: from, State: true}
}

// read returns a page of records. It fails if the owner has restarted since the connection was opened.
func (s *source) read(ctx context.Context, from uint64, maxBytes int) (replica.Page, error) {
	if !s.legacy {
		page, err := replica.FetchOwned(ctx, s.conn, s.key(), from, maxBytes)
		if s.legacy = errors.Is(err, errors.ErrUnsupported); !s.legacy {
			return page, err
		}
	}
	page, err := s.call(ctx, methodPage, from)
	if err != nil {
		return page, err
	}
	// A call reconnects after a restart, so check that the connection is still open.
	if _, err := replica.FetchOwned(ctx, s.conn, s.key(), noRecords, 0); !errors.Is(err, errors.ErrUnsupported) {
		return page, err
	}
	return page, nil
}

// keepAlive uses the connection, which the owner closes when it is idle.
func (s *source) keepAlive(ctx context.Context) error {
	_, err := s.read(ctx, noRecords, 0)
	return err
}

// fence stops the owner's writes and returns the offset after the shard's last record.
func (s *source) fence(ctx context.Context) (uint64, error) {
	page, err := s.call(ctx, methodFence, noRecords)
	return page.Next, err
}

func (s *source) call(ctx context.Context, method string, from uint64) (replica.Page, error) {
	var response pageResponse
	err := s.peers.Call(ctx, s.move.From, method, s.request(from), &response)
	s.hasState = response.State
	return response.page(), err
}

// status returns the size of the shard from an offset on. If the owner cannot report it, status sets noStatus.
func (s *source) status(ctx context.Context, from uint64, producers bool) (response statusResponse, err error) {
	if s.noStatus {
		return response, nil
	}
	req := s.request(from)
	req.Producers = producers
	err = s.peers.Call(ctx, s.move.From, methodStatus, req, &response)
	if isUnknownMethod(err) {
		s.noStatus, err = true, nil
	}
	return response, err
}

// changes returns changes of the shard's state or, if begin is set, makes the owner start recording them.
func (s *source) changes(ctx context.Context, begin bool) (response changesResponse, err error) {
	req := s.request(noRecords)
	req.Begin = begin
	err = s.peers.Call(ctx, s.move.From, methodChanges, req, &response)
	return response, err
}

func (s *source) readState(ctx context.Context, memory shardstate.Reserver) (*shardstate.State, error) {
	return replica.LoadOwnedState(ctx, s.conn, s.key(), memory)
}
