package relay

import (
	"context"
	"time"

	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
)

// minReloadAge is the age below which CheckFields does not replace a fed shard. Replacing it interrupts the stream's
// subscribers, and the new fed shard may attach to an old relay again.
const minReloadAge = 10 * time.Second

var _ stream.FieldChecker = (*shard)(nil)

// noteOmittedFields must be called before the frames become readable.
func (sh *shard) noteOmittedFields(frames []client.Frame) {
	if len(frames) > 0 && frames[0].FieldsOmitted {
		sh.fieldsOmitted.Store(true)
	}
}

// CheckFields implements stream.FieldChecker. Once upstream supports the fields, it retires the stream, so that the
// records are loaded again.
func (sh *shard) CheckFields(ctx context.Context) error {
	if !sh.fieldsOmitted.Load() {
		return nil
	}
	// One feature bit covers the fields and this request, which passes through every upstream relay.
	if _, err := sh.stream.relay.Forward(ctx, &wire.ShardBounds{StreamRef: sh.stream.Name.Ref(), Shard: sh.index}, nil); err != nil {
		return err
	}
	const problem = "the records came from an earlier release, which omits null values and producer times"
	if time.Since(sh.openedAt) >= minReloadAge {
		sh.stream.retire(stream.EndShutdown, problem)
	}
	return &stream.Error{Code: wire.CodeShardUnavailable, Retry: wire.RetryNow, Reason: stream.ReasonNotReady, Message: problem}
}
