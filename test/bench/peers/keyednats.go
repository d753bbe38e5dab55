package main

import (
	"context"
	"errors"

	"github.com/nats-io/nats.go"
)

// natsSubjects is a core NATS server with a subject for each key.
type natsSubjects struct {
	*deployment
	publisher *nats.Conn
}

func (s *natsSubjects) start(context.Context, options) (err error) {
	if s.deployment, err = startServer(); err == nil {
		s.publisher, err = s.connect()
	}
	return err
}

func (s *natsSubjects) subscribe(_ context.Context, key string, deliver func(error)) error {
	conn, err := s.connect()
	if err != nil {
		return err
	}
	_, err = conn.Subscribe(key, func(*nats.Msg) { deliver(nil) })
	return errors.Join(err, conn.Flush())
}

func (s *natsSubjects) publish(_ context.Context, keys []string, payload []byte) error {
	for _, key := range keys {
		if err := s.publisher.Publish(key, payload); err != nil {
			return err
		}
	}
	return s.publisher.Flush()
}

func (s *natsSubjects) pid() int { return s.processes[0].cmd.Process.Pid }

func (s *natsSubjects) stop() {
	if s.deployment != nil {
		_ = s.deployment.stop() // there is no data directory whose removal could fail
	}
}
