package main

import (
	"bufio"
	"bytes"
	"context"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"

	"github.com/centrifugal/centrifuge"
	"github.com/gobwas/ws"
)

const channelsCommand = "centrifuge-channels-server"

// This subcommand runs a centrifuge server with the library's default settings, WebSocket handler and memory broker. The
// server has no authentication or history. A POST publishes each line, which is a channel, a space and the data.
var _ = register(channelsCommand, func(f *flag.FlagSet) scenario {
	addr := f.String("addr", "127.0.0.1:0", "address to listen on")
	return func(context.Context, options) (metrics, error) {
		node, err := centrifuge.New(centrifuge.Config{})
		if err != nil {
			return nil, err
		}
		node.OnConnecting(func(_ context.Context, e centrifuge.ConnectEvent) (centrifuge.ConnectReply, error) {
			return centrifuge.ConnectReply{Credentials: &centrifuge.Credentials{UserID: e.ClientID}}, nil
		})
		node.OnConnect(func(c *centrifuge.Client) {
			c.OnSubscribe(func(_ centrifuge.SubscribeEvent, reply centrifuge.SubscribeCallback) {
				reply(centrifuge.SubscribeReply{}, nil)
			})
		})
		if err := node.Run(); err != nil {
			return nil, err
		}
		mux := http.NewServeMux()
		mux.Handle("GET /websocket", centrifuge.NewWebsocketHandler(node, centrifuge.WebsocketConfig{}))
		mux.HandleFunc("POST /records", func(w http.ResponseWriter, r *http.Request) {
			if err := publishToChannels(node, r); err != nil {
				http.Error(w, err.Error(), http.StatusInternalServerError)
			}
		})
		server := &http.Server{Addr: *addr, Handler: mux, ReadHeaderTimeout: timeout}
		return nil, server.ListenAndServeTLS(certFile, keyFile)
	}
})

func publishToChannels(node *centrifuge.Node, r *http.Request) error {
	lines := make([]byte, max(r.ContentLength, 0))
	if _, err := io.ReadFull(r.Body, lines); err != nil {
		return err
	}
	for line := range bytes.Lines(lines) {
		channel, data, _ := bytes.Cut(bytes.TrimSpace(line), []byte(" "))
		if _, err := node.Publish(string(channel), data); err != nil {
			return err
		}
	}
	return nil
}

// centrifugeChannels is a centrifuge server with a channel for each key. Subscribers use its JSON protocol.
type centrifugeChannels struct{ sseServer }

func (s *centrifugeChannels) start(ctx context.Context, o options) error {
	s.subcommand = []string{channelsCommand}
	return s.sseServer.start(ctx, o.dir, "")
}

func (s *centrifugeChannels) publish(ctx context.Context, keys []string, payload []byte) error {
	var body []byte
	for _, key := range keys {
		body = fmt.Appendf(body, "%s %s\n", key, payload)
	}
	return s.post(ctx, "https://"+s.addr+s.publishPath, "text/plain", body)
}

func (s *centrifugeChannels) subscribe(ctx context.Context, key string, deliver func(error)) error {
	conn, _, _, err := ws.Dialer{TLSConfig: s.tls}.Dial(ctx, "wss://"+s.addr+"/websocket") // the client speaks first, so nothing is buffered
	if err != nil {
		return err
	}
	in := bufio.NewReaderSize(conn, 1<<10)
	for _, command := range []string{`{"id":1,"connect":{}}`, `{"id":2,"subscribe":{"channel":"` + key + `"}}`} {
		if err := sendText(conn, command); err != nil {
			return err
		}
		if reply, err := ws.ReadFrame(in); err != nil || reply.Header.OpCode != ws.OpText || bytes.Contains(reply.Payload, []byte(`"error"`)) {
			return fmt.Errorf("%s: reply %q: %w", command, reply.Payload, err)
		}
	}
	go func() { deliver(receivePushes(conn, in, deliver)) }()
	return nil
}

// receivePushes reports publications and responds to pings until the connection fails.
func receivePushes(conn net.Conn, in io.Reader, deliver func(error)) error {
	const ping = "{}"
	for {
		f, err := ws.ReadFrame(in)
		if err != nil {
			return err
		}
		for line := range bytes.SplitSeq(f.Payload, []byte("\n")) {
			if bytes.HasPrefix(line, []byte(`{"push"`)) {
				deliver(nil)
			} else if string(line) == ping {
				if err := sendText(conn, ping); err != nil {
					return err
				}
			}
		}
	}
}

func sendText(conn net.Conn, text string) error {
	_, err := conn.Write(ws.MustCompileFrame(ws.MaskFrame(ws.NewTextFrame([]byte(text)))))
	return err
}
