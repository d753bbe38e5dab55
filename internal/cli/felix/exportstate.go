package felix

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"iter"
	"unicode/utf8"

	"felix.dev/felix/internal/copy/offline"
	"felix.dev/felix/internal/format/shardstate"
)

// exportedEntry is a line of `felix export --state`. Keys and values that are not UTF-8 are in base64.
type exportedEntry struct {
	Shard       uint32  `json:"shard"`
	Table       string  `json:"table"`
	Key         *string `json:"key,omitempty"`
	KeyBase64   []byte  `json:"key_base64,omitempty"`
	Value       *string `json:"value,omitempty"`
	ValueBase64 []byte  `json:"value_base64,omitempty"`
	Version     uint64  `json:"version"`
}

func stateField(b []byte) (text *string, raw []byte) {
	if utf8.Valid(b) {
		return new(string(b)), nil
	}
	return nil, b
}

func printStates(ctx context.Context, out io.Writer, dir *offline.DataDir, shards []offline.Shard) iter.Seq[exportedShard] {
	return func(yield func(exportedShard) bool) {
		for i := range shards {
			if n, err := printState(ctx, out, dir, &shards[i]); !yield(exportedShard{index: shards[i].Index, printed: n, err: err}) {
				return
			}
		}
	}
}

func printState(ctx context.Context, out io.Writer, dir *offline.DataDir, s *offline.Shard) (n int, _ error) {
	state, err := dir.State(s)
	if err != nil {
		return 0, err
	}
	encoder := json.NewEncoder(out)
	for t := range shardstate.Tables {
		for key, e := range state.From(t, "") {
			line := exportedEntry{Shard: s.Index, Table: t.String(), Version: e.Version}
			line.Key, line.KeyBase64 = stateField([]byte(key))
			line.Value, line.ValueBase64 = stateField(e.Value)
			if err := errors.Join(encoder.Encode(line), ctx.Err()); err != nil {
				return n, err
			}
			n++
		}
	}
	return n, nil
}
