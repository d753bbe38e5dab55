package main

import (
	"bytes"
	"context"
	"flag"
	"io"
	"net/http"
	"time"

	"github.com/centrifugal/centrifuge"
)

const (
	centrifugeCommand = "centrifuge-server"
	centrifugeChannel = "s"
)

// This subcommand runs a centrifuge server with the library's SSE handler and memory broker. The server has no
// authentication, history, recovery or ping, and no limit on the messages per write.
var _ = register(centrifugeCommand, func(f *flag.FlagSet) scenario {
	addr := f.String("addr", "127.0.0.1:0", "address to listen on")
	delay := f.Duration("write-delay", 0, "time to collect messages for one write")
	return func(context.Context, options) (metrics, error) {
		node, err := centrifuge.New(centrifuge.Config{ClientQueueMaxSize: 16 << 20})
		if err != nil {
			return nil, err
		}
		node.OnConnecting(func(_ context.Context, e centrifuge.ConnectEvent) (centrifuge.ConnectReply, error) {
			return centrifuge.ConnectReply{
				Credentials:        &centrifuge.Credentials{UserID: e.ClientID},
				Subscriptions:      map[string]centrifuge.SubscribeOptions{centrifugeChannel: {}},
				MaxMessagesInFrame: -1,
				WriteDelay:         *delay,
			}, nil
		})
		node.OnConnect(func(*centrifuge.Client) {})
		if err := node.Run(); err != nil {
			return nil, err
		}
		mux := http.NewServeMux()
		mux.Handle("GET /events", centrifuge.NewSSEHandler(node, centrifuge.SSEConfig{
			PingPongConfig: centrifuge.PingPongConfig{PingInterval: time.Hour},
		}))
		mux.HandleFunc("POST /records", func(w http.ResponseWriter, r *http.Request) {
			if err := publishLines(node, r.Body); err != nil {
				http.Error(w, err.Error(), http.StatusInternalServerError)
			}
		})
		server := &http.Server{Addr: *addr, Handler: mux, ReadHeaderTimeout: timeout}
		return nil, server.ListenAndServeTLS(certFile, keyFile)
	}
})

func publishLines(node *centrifuge.Node, body io.Reader) error {
	lines, err := io.ReadAll(body)
	if err != nil {
		return err
	}
	for line := range bytes.Lines(lines) {
		if _, err := node.Publish(centrifugeChannel, bytes.TrimSpace(line)); err != nil {
			return err
		}
	}
	return nil
}
