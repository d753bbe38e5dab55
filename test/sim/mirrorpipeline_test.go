package sim

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/kafkatest"
)

const (
	// These names sort after tableStream, which is therefore the first in a status.
	pipelineInputs  = "work-inputs"
	pipelineResults = "work-results"
	resultsGroup    = "pipeline"
	// resultBytes makes the results arrive faster than slowLinkRate.
	resultBytes = 2 << 10
)

var pipelinePartition = kafkatest.Partition{Topic: pipelineInputs}

func TestMirrorPipelineSurvivesAForcedPromotion(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		seed := testkit.Seed(t)
		m := &mirrored{run: newRun(t, seed), spec: admin.StreamSpec{Durability: "Quorum"}}
		m.startSites(seed)
		m.startProcesses()
		m.failOverPipeline(func() {})
	})
}

// failOverPipeline kills the primary while the standby lacks the results of inputs that it has. disturb runs while that
// backlog grows. The primary stays down.
func (m *mirrored) failOverPipeline(disturb func()) {
	source, standby := m.primary, m.primary.other
	m.createPipeline(source)
	p := m.startPipeline(source)
	p.publishInputs()
	standby.awaitPipelinePositions()
	m.link.slowDown(pipelineResults)
	disturb()
	m.pause(14 * time.Second)
	p.stop()
	m.settleSites()
	source.logf("kill all brokers")
	for _, n := range source.brokers {
		n.Kill()
	}
	for _, stream := range []string{pipelineResults, pipelineInputs} {
		standby.within(syncLimit, "promote --force "+stream, func(ctx context.Context) error {
			return m.mirrorTo(standby, nil).ForcePromote(ctx, adminName(stream))
		})
	}
	m.link.slowDown("")
	m.checkPipeline(standby)
}

func (m *mirrored) createPipeline(s *site) {
	for _, stream := range []string{pipelineInputs, pipelineResults} {
		s.require("create "+stream, func(ctx context.Context, a *admin.Client) error {
			_, _, err := a.CreateStream(ctx, admin.StreamSpec{Name: adminName(stream), Durability: m.spec.Durability}, "")
			return err
		})
	}
}

// mirrorPipeline is a native and a Kafka worker in one site. Each stores a result for an input before it records its progress.
type mirrorPipeline struct {
	*tasks

	site   *site
	native *client.Client
	kafka  *kafkatest.Client
}

func (m *mirrored) startPipeline(s *site) *mirrorPipeline {
	p := &mirrorPipeline{tasks: m.newTasks(), site: s, native: s.dial(), kafka: s.kafkaClient()}
	m.t.Cleanup(p.stop)
	p.every(time.Second, p.workNatively)
	p.every(time.Second, func(ctx context.Context) error {
		err := p.workWithKafka(ctx)
		if err != nil {
			p.kafka.Close()
		}
		return err
	})
	return p
}

func (p *mirrorPipeline) stop() {
	p.tasks.stop()
	p.kafka.Close()
}

func (p *mirrorPipeline) every(maxPause time.Duration, step func(context.Context) error) {
	p.repeat(p.site.fork(), maxPause, func(ctx context.Context) {
		ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
		defer cancel()
		_ = step(ctx) // faults may fail it, and the next step repeats the work
	})
}

// publishInputs publishes until the pipeline stops. The payloads are unique across sites and calls.
func (p *mirrorPipeline) publishInputs() {
	p.every(400*time.Millisecond, func(ctx context.Context) error {
		payload := p.site.label + "-" + strconv.FormatInt(time.Now().UnixNano(), 36)
		_, err := p.native.Publish(ctx, clientName(pipelineInputs), client.Message{Payload: []byte(payload)})
		return err
	})
}

func (p *mirrorPipeline) storeResult(ctx context.Context, worker string, input []byte) error {
	id := worker + "/" + string(input)
	payload := fmt.Sprintf("%-*s", resultBytes, id)
	_, err := p.native.Publish(ctx, clientName(pipelineResults), client.Message{ID: id, Payload: []byte(payload)})
	return err
}

func (p *mirrorPipeline) workNatively(ctx context.Context) error {
	group := p.native.Group(clientName(pipelineInputs), resultsGroup)
	deliveries, err := group.Poll(ctx, 0, client.PollOptions{MaxRecords: 50})
	for _, d := range deliveries {
		if err := p.storeResult(ctx, "native", d.Payload); err != nil {
			return err
		}
		if err := group.Ack(ctx, d); err != nil {
			return err
		}
	}
	return err
}

func (p *mirrorPipeline) workWithKafka(ctx context.Context) error {
	member := kafkatest.Member{Client: p.kafka, Group: resultsGroup}
	offset, err := member.Committed(ctx, pipelinePartition)
	if err != nil {
		return err
	}
	records, _, err := p.kafka.Fetch(ctx, pipelinePartition, max(offset, 0), 0)
	for _, r := range records {
		if err := p.storeResult(ctx, "kafka", r.Value); err != nil {
			return err
		}
		if err := member.Commit(ctx, pipelinePartition, r.Offset+1); err != nil {
			return err
		}
	}
	return err
}

// awaitPipelinePositions waits until both groups have passed an input.
func (s *site) awaitPipelinePositions() {
	s.require("copy the pipeline's positions", func(ctx context.Context, a *admin.Client) error {
		for _, group := range []string{resultsGroup, "kafka:" + resultsGroup} {
			list, err := a.ConsumerGroups(ctx, admin.ConsumerGroupQuery{Stream: pipelineInputs, Group: group})
			if err != nil || len(list.Groups) == 0 || len(list.Groups[0].Shards) == 0 || list.Groups[0].Shards[0].Committed == 0 {
				return errors.Join(err, fmt.Errorf("list group %s: got %+v, want a position above 0", group, list.Groups))
			}
		}
		return nil
	})
}

// checkPipeline runs the workers in a writable site, and requires both results, once each, for every input that the site has.
func (m *mirrored) checkPipeline(s *site) {
	m.t.Helper()
	defer m.startPipeline(s).stop()
	inputs, results := payloadReader{stream: pipelineInputs}, payloadReader{stream: pipelineResults}
	s.within(syncLimit, "process the surviving inputs in "+s.label, func(ctx context.Context) error {
		if err := errors.Join(inputs.readToEnd(ctx, s), results.readToEnd(ctx, s)); err != nil {
			return err
		}
		missing := map[string]int{}
		for input := range inputs.seen {
			for _, worker := range []string{"native", "kafka"} {
				if !results.seen[worker+"/"+input] {
					missing[worker]++
				}
			}
		}
		if len(missing) > 0 || len(inputs.seen) == 0 {
			return fmt.Errorf("inputs without a result, by worker: got %v of %d, want none of at least 1", missing, len(inputs.seen))
		}
		return nil
	})
	if len(results.repeated) > 0 {
		m.t.Fatalf("results in %s: got %q again despite their message IDs, want each once", s.label, results.repeated)
	}
}

// payloadReader collects the payloads of a shard, without their padding.
type payloadReader struct {
	stream   string
	shard    uint32
	next     uint64
	seen     map[string]bool
	latest   map[string]string // by key; "" for a tombstone
	repeated []string
}

func (r *payloadReader) readToEnd(ctx context.Context, s *site) error {
	if r.seen == nil {
		r.seen, r.latest = map[string]bool{}, map[string]string{}
	}
	for {
		events, next, err := s.client.Read(ctx, clientName(r.stream), client.ReadConfig{Shard: r.shard, From: r.next})
		if removed, ok := errors.AsType[*client.CursorError](err); ok && removed.Available > r.next {
			next = removed.Available
		} else if err != nil || next == r.next {
			return err
		}
		for _, e := range events {
			payload := strings.TrimSpace(string(e.Payload))
			if r.seen[payload] {
				r.repeated = append(r.repeated, payload)
			}
			r.seen[payload] = true
			r.latest[string(e.Metadata.Key)] = payload
		}
		r.next = next
	}
}
