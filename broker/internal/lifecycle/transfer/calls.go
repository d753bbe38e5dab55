package transfer

import (
	"felix.dev/felix/broker/internal/lifecycle/datadir"
	"felix.dev/felix/broker/replica"
	"felix.dev/felix/broker/route"
	"felix.dev/felix/broker/seglog"
)

const (
	// methodFence fences a shard and returns its final range of offsets.
	methodFence = "shard.hand-over"
	// methodPage returns records as JSON. It is used with earlier releases, whose fetch protocol serves only replicas.
	methodPage = "shard.page"
	// methodStatus returns the size of a shard. Earlier releases lack it.
	methodStatus = "shard.status"
	// methodChanges returns changes of a shard's key-value state. Earlier releases lack it.
	methodChanges = "shard.changes"
	// methodVerify checks that the owner has everything that another copy of the shard has. Earlier releases lack it.
	methodVerify = "shard.verify"
)

// pageRequest is the request body of all methods.
type pageRequest struct {
	Incarnation string `json:"incarnation"`
	Shard       uint32 `json:"shard"`
	OwnerEpoch  uint64 `json:"epoch"`
	From        uint64 `json:"from"`
	// State is set if the destination's release can store a shard's key-value state. If it is not set, the owner
	// rejects requests for a shard that has such state.
	State bool `json:"state,omitempty"`
	// Producers asks methodStatus for the state of the idempotent producers.
	Producers bool `json:"producers,omitempty"`
	// Begin asks methodChanges to start recording changes.
	Begin bool `json:"begin,omitempty"`
	// Extent describes the caller's copy for methodVerify.
	Extent datadir.Extent `json:"extent,omitzero"`
}

func (r *pageRequest) key() route.Key { return route.Key{Incarnation: r.Incarnation, Shard: r.Shard} }

type pageResponse struct {
	Oldest  uint64        `json:"oldest"`
	End     uint64        `json:"end"`
	Records []movedRecord `json:"records,omitempty"`
	// State reports that the shard has key-value state, which the destination must also copy.
	State bool `json:"state,omitempty"`
}

type statusResponse struct {
	LogBytes    int64 `json:"log_bytes"` // size of the records from pageRequest.From on
	StateBytes  int64 `json:"state_bytes"`
	StateMemory int64 `json:"state_memory,omitempty"` // memory that the state uses when it is loaded
	Appended    int64 `json:"appended"`               // bytes written since the owner opened the shard
	// NewestMicros is the log's newest append time, which outlasts its records. Earlier releases omit and ignore it.
	NewestMicros int64 `json:"newest_micros,omitempty"`
	// Producers is a snapshot of the idempotent producers that covers the offsets below ProducersAt.
	Producers   []byte `json:"producers,omitempty"`
	ProducersAt uint64 `json:"producers_at,omitempty"`
	// Handovers is datadir.Transfer.Handovers. It is sent if pageRequest.Producers is set.
	Handovers map[string]datadir.Extent `json:"handovers,omitempty"`
}

type changesResponse struct {
	Changes []byte `json:"changes,omitempty"`
	More    bool   `json:"more,omitempty"`
	// Lost reports that the owner has not recorded all changes.
	Lost bool `json:"lost,omitempty"`
	// Revision and Sum describe the state that results once More is false.
	Revision uint64 `json:"revision"`
	Sum      uint64 `json:"sum"`
}

type verifyResponse struct {
	// Next is the offset below which the owner has verified its records.
	Next uint64 `json:"next"`
	// Refusal is the reason that the caller must keep its copy. Behind is set if the owner lacks some of the copy's data.
	Refusal string `json:"refusal,omitempty"`
	Behind  bool   `json:"behind,omitempty"`
}

type movedRecord struct {
	Kind     seglog.Kind `json:"kind"`
	Base     uint64      `json:"base"`
	Count    uint32      `json:"count"`
	Micros   int64       `json:"micros"`
	Producer *[2]uint64  `json:"producer,omitempty"` // producer id and sequence number of an idempotent batch
	Frame    []byte      `json:"frame"`
}

func (r *movedRecord) record() seglog.Record {
	out := seglog.Record{Kind: r.Kind, Base: r.Base, Count: r.Count, TimeMicros: r.Micros, Frame: r.Frame}
	if r.Producer != nil {
		out.HasProducer, out.Producer, out.Sequence = true, r.Producer[0], r.Producer[1]
	}
	return out
}

func encodePage(p replica.Page) pageResponse {
	out := pageResponse{Oldest: p.Oldest, End: p.Next}
	for i := range p.Records {
		r := &p.Records[i]
		moved := movedRecord{Kind: r.Kind, Base: r.Base, Count: r.Count, Micros: r.TimeMicros, Frame: r.Frame}
		if r.HasProducer {
			moved.Producer = &[2]uint64{r.Producer, r.Sequence}
		}
		out.Records = append(out.Records, moved)
	}
	return out
}

func (p *pageResponse) page() replica.Page {
	out := replica.Page{Oldest: p.Oldest, Next: p.End}
	for i := range p.Records {
		out.Records = append(out.Records, p.Records[i].record())
	}
	return out
}
