//go:build compat

package compat

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"felix.dev/felix/internal/testkit"
)

// routingKeys is the number of distinct keys. Record n has key n modulo routingKeys.
const routingKeys = 16

// record is a line of "felix sub --json".
type record struct {
	Shard   uint32 `json:"shard"`
	Offset  uint64 `json:"offset"`
	Gap     uint64 `json:"gap"`
	Payload string `json:"payload"`
}

// payload returns the content of record n. Payloads vary in size and sort in publish order.
func payload(n int) string { return fmt.Sprintf("%08d%s", n, strings.Repeat("x", n*37%400)) }

func inputLine(n int) string { return fmt.Sprintf("key%d=%s\n", n%routingKeys, payload(n)) }

func pubArgs(stream string) []string {
	return []string{"pub", stream, "--idempotent", "--key-separator", "=", "--quiet"}
}

// publish publishes the records numbered from first up to end and waits for their acknowledgements.
func (d *deployment) publish(t *testing.T, with *build, stream string, first, end int) {
	t.Helper()
	var input strings.Builder
	for n := first; n < end; n++ {
		input.WriteString(inputLine(n))
	}
	cli := d.cli
	cli.Stdin = strings.NewReader(input.String())
	run(t, cli, with, pubArgs(stream)...)
}

// read reads a whole stream and checks it with checkRecords.
func (d *deployment) read(t *testing.T, with *build, stream string, count int) []record {
	t.Helper()
	return checkRecords(t, stream, d.printAll(t, with, stream, count), count)
}

// printAll returns the JSON lines of a whole stream, which is expected to have count records.
func (d *deployment) printAll(t *testing.T, with *build, stream string, count int) (printed string) {
	t.Helper()
	// A follower may not have applied the last acknowledged records yet.
	testkit.Retry(t, "read every record of "+stream, pollInterval, func(context.Context) error {
		printed = d.felix(t, with, "sub", stream, "--from", "earliest", "--to-end", "--json", "--quiet")
		if got := strings.Count(printed, "\n"); d.clustered && got < count {
			return fmt.Errorf("got %d records, want %d", got, count)
		}
		return nil
	})
	return printed
}

// checkRecords verifies that a subscriber printed exactly the first count records, with each key on one shard and
// in publish order. It returns the records in publish order.
func checkRecords(t *testing.T, stream, printed string, count int) []record {
	t.Helper()
	var records []record
	next := map[uint32]uint64{}
	for line := range strings.Lines(printed) {
		var r record
		testkit.Must(t, json.Unmarshal([]byte(line), &r))
		if r.Offset < next[r.Shard] || r.Gap != 0 {
			t.Fatalf("%s: expected offset %d, got %+v", stream, next[r.Shard], r)
		}
		next[r.Shard] = r.Offset + 1
		records = append(records, r)
	}
	if len(records) != count {
		t.Fatalf("%s: got %d records, want %d", stream, len(records), count)
	}
	slices.SortFunc(records, func(a, b record) int { return cmp.Compare(a.Payload, b.Payload) })
	for n, r := range records {
		if r.Payload != payload(n) {
			t.Fatalf("%s: record %d is missing or corrupt: got %+v", stream, n, r)
		}
		if n < routingKeys {
			continue
		}
		if previous := records[n-routingKeys]; r.Shard != previous.Shard || r.Offset <= previous.Offset {
			t.Fatalf("%s: records of one key changed shard or order: %+v, then %+v", stream, previous, r)
		}
	}
	return records
}

// checkOffsetsKept verifies that every record of before has the same shard and offset in after.
func checkOffsetsKept(t *testing.T, stream string, before, after []record) {
	t.Helper()
	for n, r := range before {
		if after[n] != r {
			t.Fatalf("%s: record %d moved from %+v to %+v", stream, n, r, after[n])
		}
	}
}
