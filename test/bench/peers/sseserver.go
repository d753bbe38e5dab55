package main

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
)

// sseServer is a Felix or centrifuge process that serves one stream over HTTP/1.1 and TLS.
type sseServer struct {
	program

	addr, token                string
	publishPath, subscribePath string
	tls                        *tls.Config
	client                     *http.Client
	subcommand                 []string // the subcommand and flags that run centrifuge
	nativeAddr                 string   // address of Felix's native protocol
	adminAddr                  string   // address of Felix's admin API and metrics
	memoryLimit                int      // Felix's limits.memory_bytes; 0 selects the default

	// durableShards, if set, replaces Felix's Memory stream with a Durable one, which is also served at kafkaAddr.
	durableShards int
	kafkaAddr     string
	compaction    bool // whether the Durable stream is compacted
	compression   bool // whether the stream has delivery compression
}

// start runs the Felix binary at the path felix, or centrifuge if that path is empty. The caller must call stop even
// after an error.
func (s *sseServer) start(ctx context.Context, parent, felix string) (err error) {
	if s.dir, err = os.MkdirTemp(parent, "sse"); err != nil {
		return err
	}
	if s.tls, err = s.writeIdentity(); err != nil {
		return err
	}
	s.tls.CurvePreferences = []tls.CurveID{tls.X25519} // X25519 speeds up the handshakes, which are not measured
	s.client = &http.Client{Transport: &http.Transport{TLSClientConfig: s.tls}, Timeout: timeout}
	ports, err := freePorts(4)
	if err != nil {
		return err
	}
	s.addr, s.adminAddr, s.nativeAddr, s.kafkaAddr = localAddr(ports[0]), localAddr(ports[1]), localAddr(ports[2]), localAddr(ports[3])
	if felix != "" {
		return s.startFelix(ctx, felix)
	}
	self, err := os.Executable()
	if err != nil {
		return err
	}
	s.publishPath, s.subscribePath = "/records", "/events?cf_connect="+url.QueryEscape(`{"id":1,"connect":{}}`)
	return s.run(ctx, self, append(s.subcommand, "--addr", s.addr)...)
}

func (s *sseServer) startFelix(ctx context.Context, felix string) error {
	felix, err := filepath.Abs(felix)
	// A page that has connected can wait for its turn to send a request.
	config := fmt.Appendf(nil, "limits: {connections: 40000, memory_bytes: %d, auth_timeout: 1m}\n", s.memoryLimit)
	if err = errors.Join(err, s.writeFile("felix.yaml", config)); err != nil {
		return err
	}
	if s.token, err = s.mintToken(ctx, felix); err != nil {
		return err
	}
	s.publishPath, s.subscribePath = "/v1/streams/b/default/s/records", "/v1/streams/b/default/s/events"
	args := []string{
		"serve", "--config", "felix.yaml", "--keys", "b=b.jwks", "--log-level", "error",
		"--tls-cert", certFile, "--tls-key", keyFile, "--listen", s.nativeAddr, "--admin", s.adminAddr, "--http", s.addr,
	}
	flags, spec := []string{"--data", ""}, `"durability":"Memory"`
	if s.durableShards > 0 {
		flags, spec = []string{"--data", "data", "--kafka", s.kafkaAddr}, fmt.Sprint(`"shards":`, s.durableShards)
	}
	if s.compaction {
		spec += `,"compaction":{"enabled":true}`
	}
	if s.compression {
		spec += `,"compression":"zstd"`
	}
	if err := s.run(ctx, felix, append(args, flags...)...); err != nil {
		return err
	}
	return s.post(ctx, "http://"+s.adminAddr+"/v1/streams", "application/json", []byte(`{"spec":{"tenant":"b","stream":"s",`+spec+`}}`))
}

func (s *sseServer) run(ctx context.Context, path string, args ...string) error {
	if err := s.launch(ctx, path, args...); err != nil {
		return err
	}
	return pollUntil("the server to listen", func() bool {
		conn, err := s.dial(ctx)
		return err == nil && conn.Close() == nil
	})
}

func (s *sseServer) dial(ctx context.Context) (net.Conn, error) {
	return (&tls.Dialer{Config: s.tls}).DialContext(ctx, "tcp", s.addr)
}

func (s *sseServer) post(ctx context.Context, url, contentType string, body []byte) error {
	return post(ctx, s.client, s.token, url, contentType, body)
}

func post(ctx context.Context, client *http.Client, token, url, contentType string, body []byte) error {
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, url, bytes.NewReader(body))
	if err != nil {
		return err
	}
	r.Header = http.Header{"Authorization": {"Bearer " + token}, "Content-Type": {contentType}}
	response, err := client.Do(r)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if response.StatusCode/100 != 2 {
		return fmt.Errorf("POST %s: %s: %s", url, response.Status, text)
	}
	return err
}
