//go:build kafka && kafkapeers

package kafka

import (
	"context"
	"fmt"
	"io"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/testkit"
)

// producerPrograms are the running programs Producers.java and producers.py. Their arguments are ADDRS CA_FILE TOKEN.
// For each input line "NAME TIMEOUT_MILLIS PARTITION VALUE", the producer NAME sends a record with its name as the key.
// A program succeeds if all its records were acknowledged.
type producerPrograms struct {
	t      *testing.T
	inputs map[string]io.WriteCloser // by client
	waits  []func()

	mu   sync.Mutex
	sent map[string][]string // values by "NAME/PARTITION"
}

func startProducers(t *testing.T, c testCluster) *producerPrograms {
	t.Helper()
	p := &producerPrograms{t: t, inputs: map[string]io.WriteCloser{}, sent: map[string][]string{}}
	for client, command := range map[string][]string{
		"java":       append([]string{"java"}, java("kafka-4", "Producers")...),
		"librdkafka": {installed + "/python/bin/python", "clients/producers.py"},
	} {
		var log strings.Builder
		cmd := exec.CommandContext(t.Context(), command[0], append(command[1:], strings.Join(c.addrs, ","), c.caFile, c.token)...)
		cmd.Stderr = &log
		input, err := cmd.StdinPipe()
		testkit.Must(t, err)
		testkit.Must(t, cmd.Start())
		wait := sync.OnceFunc(func() {
			_ = input.Close()
			if err := cmd.Wait(); err != nil {
				t.Errorf("%s ended with %v:\n%s", client, err, log.String()[max(log.Len()-4000, 0):])
			}
		})
		t.Cleanup(wait)
		p.inputs[client], p.waits = input, append(p.waits, wait)
	}
	return p
}

// send makes two producers of each client send a record. One has the default timeout, and one times out during faults.
func (p *producerPrograms) send(pace string, partition int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for client, input := range p.inputs {
		for _, timeoutMillis := range []int{30000, 2000} {
			name := fmt.Sprintf("%s-%s-%d", client, pace, timeoutMillis)
			key := fmt.Sprintf("%s/%d", name, partition)
			value := strconv.Itoa(len(p.sent[key]))
			p.sent[key] = append(p.sent[key], value)
			if _, err := fmt.Fprintln(input, name, timeoutMillis, partition, value); err != nil && !p.t.Failed() {
				p.t.Errorf("write to %s: %v", client, err)
			}
		}
	}
}

// sendSparsely sends a batch that the old leader appends, one that it queues, and one that can reach the new leader.
func (p *producerPrograms) sendSparsely(partition int) {
	for _, millis := range []time.Duration{50, 200, 2400} {
		time.Sleep(millis * time.Millisecond)
		p.send("sparse", partition)
	}
}

// awaitReplicas waits until all replicas have caught up. It returns a partition's group, and its leader's index.
func awaitReplicas(t *testing.T, api *admin.Client, partition int) (status admin.ClusterStatus, group uint32, leader int) {
	t.Helper()
	testkit.Retry(t, "all replicas have caught up", 250*time.Millisecond, func(ctx context.Context) error {
		st, err := api.Stream(ctx, admin.Name{Tenant: "dev", Namespace: "default", Stream: "orders"})
		if err != nil {
			return err
		}
		if status, err = api.ClusterStatus(ctx); err != nil {
			return err
		}
		for _, g := range status.Groups {
			for _, m := range g.Members {
				if !m.Up || !m.CaughtUp {
					return fmt.Errorf("got group %+v", g)
				}
			}
		}
		shard := st.Shards[partition]
		group, leader = shard.Group, slices.IndexFunc(status.Brokers, func(b admin.ClusterBroker) bool { return b.Node == shard.Leader })
		if leader < 0 {
			return fmt.Errorf("got shard %+v", shard)
		}
		return nil
	})
	return status, group, leader
}

func TestIdempotentProducersStoreEachRecordOnceAcrossFaults(t *testing.T) {
	const faults, partitions = 50, 3
	c, random := startTestCluster(t), testkit.Rand(t)
	api := &admin.Client{BaseURL: "http://" + c.admins[0], Token: c.token}
	p := startProducers(t, c)
	stored := func() (values map[string][]string, count int) {
		values = map[string][]string{}
		for line := range strings.Lines(c.kcat.run(t, "", "-C", "-E", "-t", "orders", "-e", "-f", `%k/%p %s\n`)) {
			key, value, _ := strings.Cut(strings.TrimSpace(line), " ")
			values[key], count = append(values[key], value), count+1
		}
		return values, count
	}
	p.send("sparse", 0)
	p.send("steady", 0)
	testkit.Eventually(t, "every producer has stored a record", func() bool { got, _ := stored(); return len(got) == len(p.sent) })

	ctx, stop := context.WithCancel(t.Context())
	var steady sync.WaitGroup
	defer steady.Wait()
	defer stop()
	steady.Go(func() {
		for i := 0; ctx.Err() == nil; i++ {
			p.send("steady", i%partitions)
			time.Sleep(100 * time.Millisecond)
		}
	})
	for round := 0; round < faults && !t.Failed(); round++ {
		partition := random.IntN(partitions)
		status, group, leader := awaitReplicas(t, api, partition)
		pause := func(brokers ...int) {
			for _, i := range brokers {
				c.brokers[i%3].Signal(t, syscall.SIGSTOP)
			}
			p.sendSparsely(partition)
			time.Sleep(time.Duration(350+random.IntN(300)) * time.Millisecond)
			for _, i := range brokers {
				c.brokers[i%3].Signal(t, syscall.SIGCONT)
			}
		}
		fault := []string{"pause the followers", "kill the leader", "pause the followers", "pause the leader", "transfer leadership"}[round%5]
		t.Logf("fault %d, partition %d: %s", round+1, partition, fault)
		switch fault {
		case "pause the followers":
			pause(leader+1, leader+2)
		case "pause the leader":
			pause(leader)
		case "kill the leader":
			p.send("sparse", partition)
			time.Sleep(time.Duration(random.IntN(15)) * time.Millisecond) // the batch is in flight
			c.brokers[leader].Kill()
			p.sendSparsely(partition)
			c.brokers[leader] = serve(t, c.brokers[leader].args...)
		default:
			testkit.Retry(t, "leadership is transferred", 250*time.Millisecond, func(ctx context.Context) error {
				p.send("sparse", partition)
				return api.TransferLeader(ctx, group, status.Brokers[(leader+1)%3].Node, "")
			})
			p.sendSparsely(partition)
		}
		time.Sleep(3 * time.Second) // the sparse producers are idle before the next fault
	}
	stop()
	steady.Wait()
	for _, wait := range p.waits {
		wait()
	}
	got, count := stored()
	if diff := cmp.Diff(p.sent, got); diff != "" {
		t.Errorf("records by producer and partition (-sent +stored):\n%s", diff)
	}
	t.Logf("%d records are stored", count)
}
