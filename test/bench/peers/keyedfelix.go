package main

import (
	"context"
	"fmt"
	"net/http"

	"github.com/gobwas/ws"

	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit/ssetest"
	"felix.dev/felix/internal/testkit/wstest"
)

var keyedStream = client.Stream{Namespace: "default", Name: "s"}

// felixKeys is a Memory stream. Its publisher uses the Go client over TCP.
type felixKeys struct {
	sseServer
	binary    string
	webSocket bool
	publisher *client.Publisher
}

func (s *felixKeys) start(ctx context.Context, o options) error {
	if err := s.sseServer.start(ctx, o.dir, s.binary); err != nil {
		return err
	}
	_, err := s.openPublisher(ctx)
	return err
}

// openPublisher replaces the publisher with one on a new connection.
func (s *felixKeys) openPublisher(ctx context.Context) (disconnect func() error, _ error) {
	c, err := s.connect(ctx)
	if err != nil {
		return nil, err
	}
	s.publisher, err = c.NewPublisher(keyedStream, client.PublisherConfig{})
	return c.Close, err
}

func (s *sseServer) connect(ctx context.Context) (*client.Client, error) {
	return s.connectOver(ctx, client.TransportTCP)
}

func (s *sseServer) connectOver(ctx context.Context, transport client.Transport) (*client.Client, error) {
	return client.Dial(ctx, client.Config{
		Addrs: []string{s.nativeAddr}, Transport: transport, Tenant: "b", Token: s.token,
		RootCAs: s.tls.RootCAs, ServerName: "127.0.0.1", DialTimeout: timeout,
	})
}

func (s *felixKeys) publish(ctx context.Context, keys []string, payload []byte) error {
	for _, key := range keys {
		if _, err := s.publisher.Publish(ctx, client.Message{Key: []byte(key), Payload: payload}); err != nil {
			return err
		}
	}
	return s.publisher.Flush(ctx)
}

func (s *felixKeys) subscribe(ctx context.Context, key string, deliver func(error)) error {
	if s.webSocket {
		return s.subscribeOverWebSocket(ctx, key, deliver)
	}
	c, err := s.connect(ctx)
	if err != nil {
		return err
	}
	sub, err := c.Subscribe(ctx, keyedStream, client.SubscribeConfig{Keys: client.Keys(key), OnLost: deliver})
	if err != nil {
		return err
	}
	go func() {
		for err := error(nil); err == nil; deliver(err) {
			_, err = sub.Next(ctx)
		}
	}()
	return nil
}

func (s *felixKeys) subscribeOverWebSocket(ctx context.Context, key string, deliver func(error)) error {
	c, err := wstest.Dial(ctx, ws.Dialer{TLSConfig: s.tls}, "wss://"+s.addr, nil)
	if err != nil {
		return err
	}
	if end := c.Authenticate("b", s.token); end.Status != http.StatusOK {
		return fmt.Errorf("auth: %+v", end)
	}
	call := c.Start(wstest.Request{Op: http.MethodGet, Path: s.subscribePath + "?format=json&key=" + key})
	events := ssetest.NewReader(call)
	if _, err := events.Next(); err != nil {
		_, end := call.Wait()
		return fmt.Errorf("%w: %+v", err, end)
	}
	go func() {
		for {
			switch e, err := events.Next(); {
			case err != nil:
				deliver(err)
				return
			case e.Type == "gap" || e.Type == "end":
				deliver(fmt.Errorf("%s: %s", e.Type, e.Data))
			case e.Type == "" && e.Data != "":
				deliver(nil)
			}
		}
	}()
	return nil
}
