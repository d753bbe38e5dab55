//go:build kafka && kafkapeers

package kafka

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/kafkatest"
	"felix.dev/felix/internal/testkit/proc"
)

// metric returns the value of one broker's metric without labels.
func (c testCluster) metric(t *testing.T, broker int, name string) float64 {
	t.Helper()
	resp, err := http.Get("http://" + c.admins[broker] + "/metrics")
	testkit.Must(t, err)
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	testkit.Must(t, err)
	_, rest, _ := strings.Cut(string(text), "\n"+name+" ")
	line, _, _ := strings.Cut(rest, "\n")
	value, err := strconv.ParseFloat(line, 64)
	testkit.Must(t, err)
	return value
}

// Each consumer must receive every record once, and those that implement fetch sessions must return to one. librdkafka
// implements none. If a release of it does, this test fails, and the manual must change.
func TestClientsUseFetchSessionsThroughALeaderMoveAndAnEviction(t *testing.T) {
	const incremental, evicted = "felix_kafka_incremental_fetches_total", "felix_kafka_fetch_sessions_evicted_total"
	tailJava := func(jars string) func(testCluster) []string {
		return func(c testCluster) []string {
			return slices.Concat([]string{"java"}, java(jars, "Tail"), c.javaSettings())
		}
	}
	for _, client := range []struct {
		name        string
		hasSessions bool
		command     func(testCluster) []string
	}{
		{"java-3", true, tailJava("kafka-3")},
		{"java-4", true, tailJava("kafka-4")},
		{"librdkafka", false, func(c testCluster) []string {
			return []string{installed + "/python/bin/python", "clients/tail.py", strings.Join(c.addrs, ","), c.caFile, c.token}
		}},
	} {
		t.Run(client.name, func(t *testing.T) {
			c := startTestCluster(t)
			api, command := &admin.Client{BaseURL: "http://" + c.admins[0], Token: c.token}, client.command(c)
			consumer := proc.Runner{}.Start(t, command[0], command[1:]...)
			var sent []string
			// exchange sends records one at a time, and checks how a broker has served their fetches.
			exchange := func(when string, broker int) {
				t.Helper()
				const rounds = 4
				before := c.metric(t, broker, incremental)
				for range rounds {
					for _, partition := range []string{"0", "1", "2"} {
						sent = append(sent, fmt.Sprintf("%03d", len(sent)))
						c.kcat.run(t, sent[len(sent)-1]+"\n", "-P", "-t", "orders", "-p", partition, "-X", "enable.idempotence=true")
						testkit.Eventually(t, "the record is consumed "+when, func() bool {
							return strings.Contains(consumer.Stdout(), sent[len(sent)-1])
						}, consumer.Stderr)
					}
				}
				equal(t, "records "+when, strings.Join(strings.Fields(consumer.Stdout()), " "), strings.Join(sent, " "))
				got := c.metric(t, broker, incremental) - before
				t.Logf("incremental fetches %s: %v", when, got)
				if (got > 0) != client.hasSessions {
					t.Fatalf("incremental fetches %s: got %v, want some: %v", when, got, client.hasSessions)
				}
			}
			status, group, leader := awaitReplicas(t, api, 0)
			exchange("at first", leader)

			leader = (leader + 1) % 3
			testkit.Retry(t, "leadership is transferred", 250*time.Millisecond, func(ctx context.Context) error {
				return api.PinLeader(ctx, group, status.Brokers[leader].Node, "")
			})
			testkit.Eventually(t, "the new leader serves the partition", func() bool {
				_, _, current := awaitReplicas(t, api, 0)
				return current == leader
			})
			exchange("after the move", leader)

			consumer.Signal(t, syscall.SIGSTOP)
			if client.hasSessions {
				testkit.Retry(t, "the stopped consumer's session is evicted", 3*time.Second, func(context.Context) error {
					c.fillSessionCache(t, leader)
					if got := c.metric(t, leader, evicted); got == 0 {
						return errors.New("got no eviction")
					}
					return nil
				})
			} else {
				c.fillSessionCache(t, leader)
			}
			consumer.Signal(t, syscall.SIGCONT)
			exchange("after the eviction", leader)
		})
	}
}

// fillSessionCache fills a broker's cache of fetch sessions, which evicts the unused ones, and empties it again.
func (c testCluster) fillSessionCache(t *testing.T, broker int) {
	t.Helper()
	const sessions = "felix_kafka_fetch_sessions"
	script, before := c.transcript(t), c.metric(t, broker, sessions)
	var fillers []connection
	kafkatest.FillSessionCache(func(req *kmsg.FetchRequest) *kmsg.FetchResponse {
		filler := script.connectTo(c.addrs[broker])
		fillers = append(fillers, filler)
		return as[*kmsg.FetchResponse](t, filler.do("", req))
	})
	for _, filler := range fillers {
		testkit.Must(t, filler.Close())
	}
	testkit.Eventually(t, "the closed connections have no sessions", func() bool { return c.metric(t, broker, sessions) <= before })
}
