package sim

import (
	"errors"
	"slices"
	"time"

	"felix.dev/felix/client"
	"felix.dev/felix/internal/base/sleep"
	"felix.dev/felix/internal/testkit/keymodel"
)

// valueRead is a successful lookup of a key.
type valueRead struct {
	tableState
	key, how    string
	ackedBefore int
}

// readValues looks up keys at random servers until the returned function is called, which keeps the results for checkValueReads.
func (k *keyOrder) readValues() (stop func()) {
	servers, rng, reader := slices.Clone(k.servers), k.fork(), k.newTasks()
	var reads []valueRead
	connected := make([]server, len(servers)) // a restart closes and replaces a server's clients
	for i, s := range servers {
		connected[i] = *s
	}
	reader.Go(func() {
		for sleep.For(reader.ctx, time.Duration(rng.Int64N(int64(150*time.Millisecond)))) == nil {
			via, lookUp, how := &connected[rng.IntN(len(connected))], (*server).nativeValue, "Client.Value at "
			if rng.IntN(3) == 0 {
				lookUp, how = (*server).httpValue, "GET /value at "
			}
			r := valueRead{key: k.keys[rng.IntN(len(k.keys))], how: how + via.Name, ackedBefore: int(k.shared.acked.Load())}
			values, err := lookUp(via, reader.ctx, r.key)
			switch r.tableState = (tableState{values, int(k.shared.acked.Load()), time.Now()}); {
			case err == nil:
				reads = append(reads, r)
			case reader.ctx.Err() != nil, keymodel.IsTransient(err), errors.Is(err, client.ErrClosed), k.shared.restoring.Load():
			default:
				k.t.Errorf("%s %s of key %s: got %v, want a value or a transient error", timestamp(), r.how, r.key, err)
			}
		}
	})
	return func() {
		reader.stop()
		if slices.Equal(servers, k.servers) && !k.shared.restoring.Load() { // a restore or promotion can lose writes
			k.valueReads = append(k.valueReads, reads...)
		}
	}
}

// checkValueReads requires each lookup to reflect the writes that were acknowledged before it began.
func (k *keyOrder) checkValueReads() {
	for _, r := range k.valueReads {
		if err := k.model.advance(keymodel.Selection{Keys: []string{r.key}}, k.model.floorAt(r.ackedBefore), r.tableState); err != nil {
			k.t.Fatalf("%s %s: %v", r.at.UTC().Format("15:04:05.000"), r.how, err)
		}
		if r.acked > r.ackedBefore {
			k.shared.note(sawRacingValueRead)
		}
	}
	k.valueReads = nil
}
