package groups

import (
	"fmt"
	"testing"

	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/format/shardstate"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/goldenfile"
)

func TestGoldenVersion2(t *testing.T) {
	h := header{
		next: 90, skipped: 2, lost: 3, unreported: 4, deadLetters: 5, copyBytes: 6, draining: true, horizon: 80, compactedAtStart: 80, controls: []span{{91, 92}},
		settings: settings{
			revision: 7, policy: wire.GroupPolicy{MaxAttempts: 8, BackoffMS: 9, MaxBackoffMS: 10, VisibilityMS: 11}, ordered: true, createdShards: 12,
		},
		handover: handover{
			known: 13, noticedAt: 14, fenced: 15, fence: 16, settled: 17, checkAt: 18, checkDelay: 19, rewinds: 20, holds: 21, staleSince: 22, stopwatch: 23,
		},
	}
	var letters deadLetterStore
	letters.put(5, &deadLetter{attempts: 1, time: 2, key: 3, reason: "r"})
	letters.putLastError(6, "e")
	letters.putCopy(5, encodeRecord(&stream.Record{Payload: []byte("v"), Attributes: wire.Attributes{
		TimeMicros: 1, Keyed: true, Key: []byte("k"), Publisher: []byte("p"), HasProducerTime: true, ProducerTime: 2,
	}}))
	p := patch{growth: 100, clear: true, name: "g", header: h.encode(1), changes: letters.appendChanges(nil)}
	command, b := p.command(), new(shardstate.State).Begin()
	testkit.Must(t, b.Run(*command, shardstate.Input{}).Err)
	got := fmt.Appendf(nil, "machine %d:%x\n", command.Machine, command.Data)
	for _, c := range b.Changes() {
		got = fmt.Appendf(got, "change:%x\n", shardstate.AppendChanges(nil, c))
	}
	goldenfile.Check(t, "group-v2.txt", got)
}
