package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

const (
	subject    = "bench"
	streamName = "BENCH"

	// setupTimeout limits unmeasured requests. The run's deadline disables the NATS client's own timeout.
	setupTimeout = 30 * time.Second
)

// startJetStream starts o.replicas servers with file storage, and waits until they can place that many replicas.
func startJetStream(ctx context.Context, o options) (*deployment, error) {
	dir, err := os.MkdirTemp(o.dir, "felix-peers-")
	if err != nil {
		return nil, err
	}
	d, err := deploy(o.replicas, dir, !o.noSync)
	if err != nil {
		return nil, err
	}
	if err := d.awaitPlacement(ctx); err != nil {
		return nil, errors.Join(err, d.stop())
	}
	return d, nil
}

func (d *deployment) awaitPlacement(ctx context.Context) error {
	js, err := d.connectJetStream()
	if err != nil {
		return err
	}
	defer js.Conn().Close()
	probe := jetstream.StreamConfig{Name: "PROBE", Storage: jetstream.MemoryStorage, Replicas: len(d.processes)}
	for deadline := time.Now().Add(timeout); time.Now().Before(deadline); time.Sleep(20 * time.Millisecond) {
		// Use a short timeout per attempt, because a cluster without a leader does not respond.
		attempt, cancel := context.WithTimeout(ctx, 250*time.Millisecond)
		_, err = js.CreateStream(attempt, probe)
		cancel()
		if err == nil {
			break
		}
	}
	if err != nil {
		return fmt.Errorf("wait for JetStream: %w", err)
	}
	ctx, cancel := context.WithTimeout(ctx, setupTimeout)
	defer cancel()
	return js.DeleteStream(ctx, probe.Name)
}

func (d *deployment) connectJetStream() (jetstream.JetStream, error) {
	conn, err := d.connect()
	if err != nil {
		return nil, err
	}
	return jetstream.New(conn, jetstream.WithPublishAsyncTimeout(timeout))
}

// createStream creates the benchmark stream, replicated on all servers. The returned connection and all later
// connections use the stream's leader, as Felix's clients do.
func (d *deployment) createStream(ctx context.Context) (jetstream.JetStream, jetstream.Stream, error) {
	ctx, cancel := context.WithTimeout(ctx, setupTimeout)
	defer cancel()
	first, err := d.connectJetStream()
	if err != nil {
		return nil, nil, err
	}
	defer first.Conn().Close()
	stream, err := first.CreateStream(ctx, jetstream.StreamConfig{Name: streamName, Subjects: []string{subject}, Replicas: len(d.processes)})
	if err != nil {
		return nil, nil, err
	}
	if len(d.processes) > 1 {
		d.addr = stream.CachedInfo().Cluster.Leader
	}
	js, err := d.connectJetStream()
	if err != nil {
		return nil, nil, err
	}
	stream, err = js.Stream(ctx, streamName)
	return js, stream, err
}
