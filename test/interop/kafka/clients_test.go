//go:build kafka && kafkapeers

package kafka

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kmsg"

	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/proc"
)

// TestClients runs the programs in the clients directory. Each has two commands:
//
//	ADDR TOPIC produce          publishes the lines of its input with an idempotent producer
//	ADDR TOPIC consume COUNT    prints COUNT records as a member of the group TOPIC, and commits
//
// A line is "CODEC KEY VALUE". The codec is also the value of the header "codec", and the value "null" is a null value.
func TestClients(t *testing.T) {
	const python, partitions = installed + "/python/bin/python", 3
	addr, all := startFelix(t), []string{"none", "gzip", "snappy", "lz4", "zstd"}
	for _, client := range []struct {
		name            string
		codecs, command []string
	}{
		{"java-3", all, append([]string{"java"}, java("kafka-3", "Client")...)},
		{"java-4", all, append([]string{"java"}, java("kafka-4", "Client")...)},
		{"confluent-kafka", all, []string{python, "clients/with_confluent_kafka.py"}},
		{"kafka-python", all, []string{python, "clients/with_kafka_python.py"}},
		{"kafkajs", all[:2], []string{"node", installed + "/kafkajs.mjs"}},
		{"sarama", all, []string{installed + "/sarama"}},
		{"sarama-for-kafka-1.0", all[:4], []string{installed + "/sarama", "-version", "1.0.0"}},
	} {
		t.Run(client.name, func(t *testing.T) {
			topic, c := client.name, newTranscript(t, addr).connect()
			c.create(topic, partitions)
			call := func(input string, args ...string) string {
				ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
				defer cancel()
				out, err := proc.Runner{Stdin: strings.NewReader(input)}.Try(ctx, client.command[0], slices.Concat(client.command[1:], []string{addr, topic}, args)...)
				testkit.Must(t, err)
				return out
			}
			for round := range 2 { // the second consumer must resume at the first one's commit
				lines := inputLines(client.codecs, round)
				call(strings.Join(lines, ""), "produce")
				got := slices.Collect(strings.Lines(call("", "consume", strconv.Itoa(len(lines)))))
				if diff := cmp.Diff(byKey(lines), byKey(got)); diff != "" {
					t.Fatalf("records of round %d (-produced +consumed):\n%s", round, diff)
				}
				var stored, committed int64
				offsets := as[*kmsg.OffsetFetchResponse](t, c.do("", &kmsg.OffsetFetchRequest{Version: 7, Group: topic}))
				for _, entry := range offsets.Topics {
					for _, p := range entry.Partitions {
						stored += as[*kmsg.ListOffsetsResponse](t, c.do("", listOffsets(topic, p.Partition, -1))).Topics[0].Partitions[0].Offset
						committed += p.Offset
					}
				}
				if want := int64(len(lines) * (round + 1)); stored != want || committed != want {
					t.Fatalf("round %d: %d records are stored and %d committed, want %d", round, stored, committed, want)
				}
			}
		})
	}
}

// inputLines returns ten compressible records for each of twenty keys per codec. Each key's last value is null.
func inputLines(codecs []string, round int) (lines []string) {
	for _, codec := range codecs {
		for i := range 200 {
			value := strings.Repeat(fmt.Sprintf("%d-%d,", round, i), 50)
			if i >= 180 {
				value = "null"
			}
			lines = append(lines, fmt.Sprintf("%s %s-%d %s\n", codec, codec, i%20, value))
		}
	}
	return lines
}

// byKey groups lines by key, in their order.
func byKey(lines []string) map[string][]string {
	groups := make(map[string][]string)
	for _, line := range lines {
		key := strings.Split(line+" ", " ")[1]
		groups[key] = append(groups[key], line)
	}
	return groups
}
