package main

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"syscall"
	"time"

	"github.com/gobwas/ws"

	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit/wstest"
)

// The JavaScript client's default bufferBytes for a table, and for a subscription with latestPerKey.
const tableCredit, latestCredit = 64 << 10, 16 << 10

// felixTable is a Durable stream with one shard.
type felixTable struct{ felixKeys }

func newFelixTable(binary string, compaction bool, memoryLimit int) *felixTable {
	return &felixTable{felixKeys{binary: binary, sseServer: sseServer{durableShards: 1, compaction: compaction, memoryLimit: memoryLimit}}}
}

func (s *felixTable) put(ctx context.Context, key string, value []byte) error {
	_, err := s.publisher.Publish(ctx, client.Message{Key: []byte(key), Payload: value})
	return err
}

func (s *felixTable) flush(ctx context.Context) error { return s.publisher.Flush(ctx) }

func (s *felixTable) awaitCompaction(ctx context.Context, liveBytes int) (err error) {
	const minDirtyBytes = 1 << 20 // the cleaner also waits until half of the log is new
	waitErr := pollUntil("compaction", func() bool {
		time.Sleep(100 * time.Millisecond)
		all := metrics{}
		err = addMetrics(ctx, all, s.adminAddr)
		return err != nil || !s.compaction || all["felix_log_bytes"] <= float64(2*liveBytes+minDirtyBytes)
	})
	return errors.Join(err, waitErr)
}

func (s *felixTable) restart(ctx context.Context) error {
	old := s.cmd
	if err := old.Process.Signal(syscall.SIGTERM); err != nil {
		return err
	}
	if err := old.Wait(); err != nil {
		return err
	}
	return s.run(ctx, old.Path, old.Args[1:]...)
}

func (s *felixTable) addResults(ctx context.Context, m metrics) error {
	all := metrics{}
	if err := addMetrics(ctx, all, s.adminAddr); err != nil {
		return err
	}
	for _, name := range []string{"felix_view_fills_total", "felix_view_misses_total", "felix_view_bytes", "felix_connections", "felix_log_bytes"} {
		value, ok := all[name]
		if !ok {
			return fmt.Errorf("the broker has no metric %s", name)
		}
		m[name] = value
	}
	return nil
}

func (s *felixTable) connectReader(ctx context.Context, name string) (tableReader, func(), error) {
	transport := client.TransportQUIC
	switch name {
	case webSocketReader:
		return s.connectWebSocketReader(ctx)
	case tcpReader:
		transport = client.TransportTCP
	}
	c, err := s.connectOver(ctx, transport)
	if err != nil {
		return nil, nil, err
	}
	return func(ctx context.Context, untilSynced bool, apply func(string, []byte) error) error {
		_, err := readTable(ctx, c, client.SubscribeConfig{LatestPerKey: name != plainReader}, untilSynced, apply)
		return err
	}, func() { _ = c.Close() }, nil // the reader has reported its errors
}

// readTable is a tableReader for the keys that selection selects. The subscription is nil after an error.
func readTable(ctx context.Context, c *client.Client, selection client.SubscribeConfig, untilSynced bool, apply func(string, []byte) error) (*client.StreamSubscription, error) {
	reading, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	cfg := client.StreamConfig{SubscribeConfig: selection}
	if cfg.Start, cfg.Metadata = client.Earliest(), true; untilSynced {
		// A resumed subscription would distort the measurement.
		cfg.OnSynced, cfg.OnLost = func() { stop(errSynced) }, stop
	}
	sub, err := c.SubscribeAll(ctx, keyedStream, cfg)
	for err == nil {
		var e client.ShardEvent
		if e, err = sub.Next(reading); err == nil {
			err = apply(string(e.Metadata.Key), e.Payload)
		}
	}
	if errors.Is(err, context.Canceled) {
		err = context.Cause(reading)
	}
	if errors.Is(err, errSynced) {
		return sub, nil
	}
	return nil, err
}

var errSynced = errors.New("the reader has the current values")

// connectWebSocketReader returns a reader that makes the JavaScript client's request, and like it returns credit after
// consuming half of its window.
func (s *felixTable) connectWebSocketReader(ctx context.Context) (tableReader, func(), error) {
	conf := s.tls.Clone()
	conf.CurvePreferences = nil // the default key exchange, as for the other readers
	c, err := wstest.Dial(ctx, ws.Dialer{TLSConfig: conf}, "wss://"+s.addr, nil)
	if err != nil {
		return nil, nil, err
	}
	if end := c.Authenticate("b", s.token); end.Status != http.StatusOK {
		return nil, nil, fmt.Errorf("auth: %+v", end)
	}
	return func(ctx context.Context, untilSynced bool, apply func(string, []byte) error) error {
		defer context.AfterFunc(ctx, c.Close)()
		credit := latestCredit
		if untilSynced {
			credit = tableCredit
		}
		call := c.Start(wstest.Request{Op: http.MethodGet, Path: s.subscribePath + "?format=json&latest_per_key=true", Credit: credit})
		// A general parser would need more time than the broker.
		lines, event := bufio.NewScanner(call), ""
		lines.Buffer(nil, 2*maxTableValue)
		for lines.Scan() {
			switch field, data, _ := bytes.Cut(lines.Bytes(), []byte(": ")); {
			case len(lines.Bytes()) == 0:
				event = ""
			case string(field) == "event":
				event = string(data)
			case string(field) != "data":
			case event == "synced" && untilSynced:
				return nil
			case event == "reset" || event == "gap" || event == "end":
				return fmt.Errorf("%s: %s", event, data)
			case event == "":
				if err := apply(string(textAfter(data, `"key":"`)), textAfter(data, `"payload":"`)); err != nil {
					return err
				}
			}
		}
		return errors.Join(errors.New("the event stream ended"), lines.Err(), ctx.Err())
	}, c.Close, nil
}

// textAfter returns the rest of the JSON string that prefix opens. The string must not contain escapes.
func textAfter(object []byte, prefix string) []byte {
	_, rest, _ := bytes.Cut(object, []byte(prefix))
	text, _, _ := bytes.Cut(rest, []byte(`"`))
	return text
}
