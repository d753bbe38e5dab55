package kubetest

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/streaming/pkg/httpstream"
	"k8s.io/streaming/pkg/httpstream/spdy"
)

// serveUpgrade switches a request to SPDY, and serves its streams as an attach, an exec or a port-forward.
func (s *Server) serveUpgrade(w http.ResponseWriter, r *http.Request, q request) {
	s.openConns.Add(1) // count the connection now, because httptest stops tracking it once it is hijacked
	defer s.openConns.Done()
	protocol := "portforward.k8s.io"
	if q.subresource != "portforward" {
		protocol = "v4.channel.k8s.io"
	}
	if _, err := httpstream.Handshake(r, w, []string{protocol}); err != nil {
		return
	}
	streams := make(chan httpstream.Stream, 8)
	conn := spdy.NewResponseUpgrader().UpgradeResponse(w, r, func(st httpstream.Stream, _ <-chan struct{}) error {
		streams <- st
		return nil
	})
	if conn == nil {
		return
	}
	defer func() { _ = conn.Close() }() // the connection may already be closed
	got := map[string]httpstream.Stream{}
	count := 2
	if q.subresource == "exec" {
		count = 3 + len(r.URL.Query()["stdin"])
	}
	for len(got) < count {
		select {
		case st := <-streams:
			got[st.Headers().Get(corev1.StreamType)] = st
		case <-conn.CloseChan():
			return
		case <-time.After(10 * time.Second):
			return
		}
	}
	if q.subresource == "attach" {
		s.recordStdin(q.name, got[corev1.StreamTypeStdin])
		_ = got[corev1.StreamTypeError].Close() // an empty error stream means success
		return
	}
	if q.subresource == "exec" {
		s.exec(q.name, r.URL.Query()["command"], got)
		<-conn.CloseChan()
		return
	}
	if s.Brokers.isHung(q.name) {
		<-conn.CloseChan()
		return
	}
	s.forward(conn, q.name, got[corev1.StreamTypeError], got[corev1.StreamTypeData])
}

func (s *Server) exec(pod string, command []string, streams map[string]httpstream.Stream) {
	if in := streams[corev1.StreamTypeStdin]; in != nil {
		s.recordStdin(pod, in)
	}
	fmt.Fprint(streams[corev1.StreamTypeStdout], strings.Join(command, " "))
	if s.ExecStatus != 0 {
		fmt.Fprintf(streams[corev1.StreamTypeError],
			`{"status":"Failure","reason":"NonZeroExitCode","details":{"causes":[{"reason":"ExitCode","message":"%d"}]}}`, s.ExecStatus)
	}
	for _, stream := range streams {
		_ = stream.Close() // fails only if the client has disconnected
	}
}

func (s *Server) recordStdin(pod string, in io.Reader) {
	text, err := io.ReadAll(in)
	if err != nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stdin[pod] = string(text)
}

// forward copies data between a port-forward stream and the brokers' port.
func (s *Server) forward(conn httpstream.Connection, pod string, errStream, data httpstream.Stream) {
	addr := s.Brokers.addr(pod, data.Headers().Get(corev1.PortHeader))
	if addr == "" {
		_, _ = errStream.Write([]byte("connection refused"))
		_ = errStream.Close()
		<-conn.CloseChan()
		return
	}
	c, err := (&net.Dialer{Timeout: 5 * time.Second}).Dial("tcp", addr)
	if err != nil {
		return
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		_, _ = io.Copy(c, data) // a copy error only means that one side closed the connection
		_ = c.Close()
	}()
	_, _ = io.Copy(data, c)
	_ = conn.Close()
	_ = c.Close()
	<-done
}
