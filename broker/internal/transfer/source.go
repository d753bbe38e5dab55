package transfer

import (
	"context"
	"errors"
	"net"

	"felix.dev/felix/broker/cluster"
	"felix.dev/felix/broker/peer"
	"felix.dev/felix/broker/replica"
	"felix.dev/felix/internal/shardstate"
)

// source is the destination's connection to a shard's owner.
type source struct {
	peers    *peer.Transport
	move     *cluster.ShardMove
	conn     net.Conn
	legacy   bool // the owner runs an earlier release, so records are read with methodPage
	hasState bool // the owner's last response reported that the shard has key-value state
}

func (s *source) read(ctx context.Context, from uint64) (replica.Page, error) {
	if !s.legacy {
		page, err := replica.FetchOwned(ctx, s.conn, replica.ShardKey{Incarnation: s.move.Entry.Incarnation, Shard: s.move.Shard}, from, pageBytes)
		if s.legacy = errors.Is(err, errors.ErrUnsupported); !s.legacy {
			return page, err
		}
	}
	return s.call(ctx, methodPage, from)
}

// fence stops the owner's writes and returns the offset after the shard's last record.
func (s *source) fence(ctx context.Context) (uint64, error) {
	page, err := s.call(ctx, methodFence, noRecords)
	return page.Next, err
}

func (s *source) call(ctx context.Context, method string, from uint64) (replica.Page, error) {
	m := s.move
	var response pageResponse
	err := s.peers.Call(ctx, m.From, method, pageRequest{Incarnation: m.Entry.Incarnation, Shard: m.Shard, Epoch: m.Epoch, From: from, State: true}, &response)
	s.hasState = response.State
	return response.page(), err
}

func (s *source) readState(ctx context.Context) (*shardstate.State, error) {
	if !s.hasState {
		return new(shardstate.State), nil
	}
	return replica.FetchOwnedState(ctx, s.conn, replica.ShardKey{Incarnation: s.move.Entry.Incarnation, Shard: s.move.Shard})
}
