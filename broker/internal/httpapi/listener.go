package httpapi

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"time"

	"felix.dev/felix/internal/transport/tcpmux"
)

const (
	maxHeaderBytes = 96 << 10 // fits the longest token
	// maxRequests limits the concurrent requests of an HTTP/2 connection.
	maxRequests = 250
)

// ListenerConfig configures a Listener.
type ListenerConfig struct {
	Addr    string
	Handler http.Handler
	// TLS is nil for plain HTTP.
	TLS            *tls.Config
	AllowedOrigins []string
	// Admit applies the connection limits. Its context ends when the connection closes.
	Admit                      func(context.Context, net.Addr) error
	HeaderTimeout, IdleTimeout time.Duration
	Log                        *slog.Logger
}

// Listener is the API's own port.
type Listener struct {
	socket net.Listener
	server *http.Server
}

type connKey struct{}

// Listen opens the port. ctx applies only to that.
func Listen(ctx context.Context, cfg *ListenerConfig) (*Listener, error) {
	socket, err := new(net.ListenConfig).Listen(ctx, "tcp", cfg.Addr)
	if err != nil {
		return nil, err
	}
	socket = admittingListener{socket, cfg.Admit}
	if cfg.TLS != nil {
		socket = tls.NewListener(socket, cfg.TLS)
	}
	return &Listener{socket: socket, server: &http.Server{
		Handler:           allowOrigins(cfg.AllowedOrigins, cfg.Handler),
		ReadHeaderTimeout: cfg.HeaderTimeout, IdleTimeout: cfg.IdleTimeout,
		ReadTimeout: transferTimeout, WriteTimeout: transferTimeout,
		MaxHeaderBytes: maxHeaderBytes,
		HTTP2:          &http.HTTP2Config{MaxConcurrentStreams: maxRequests, MaxReadFrameSize: 16 << 10, WriteByteTimeout: cfg.IdleTimeout},
		ErrorLog:       slog.NewLogLogger(cfg.Log.Handler(), slog.LevelDebug),
		ConnContext: func(ctx context.Context, c net.Conn) context.Context {
			if secure, ok := c.(*tls.Conn); ok {
				c = secure.NetConn()
			}
			return context.WithValue(ctx, connKey{}, c)
		},
	}}, nil
}

// Addr returns the bound address.
func (l *Listener) Addr() net.Addr { return l.socket.Addr() }

// Serve accepts connections. It returns nil after StopAccepting or Close.
func (l *Listener) Serve() error {
	if err := l.server.Serve(l.socket); !errors.Is(err, net.ErrClosed) && !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}

// StopAccepting closes the port and idle connections. Requests in flight continue.
func (l *Listener) StopAccepting() {
	_ = l.socket.Close() // fails only if it is already closed
	l.server.SetKeepAlivesEnabled(false)
}

// Close waits for responses until ctx ends, and then closes the connections. Hijacked ones end with their sessions.
func (l *Listener) Close(ctx context.Context) {
	if l.server.Shutdown(ctx) != nil {
		_ = l.server.Close() // reports only that the port is already closed
	}
}

type admittingListener struct {
	net.Listener
	admit func(context.Context, net.Addr) error
}

func (l admittingListener) Accept() (net.Conn, error) {
	for {
		raw, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		ctx, release := context.WithCancel(context.Background())
		conn := &admittedConn{tcpmux.PushConn{Conn: raw}, release}
		if l.admit(ctx, raw.RemoteAddr()) == nil {
			return conn, nil
		}
		_ = conn.Close() // nothing was written
	}
}

type admittedConn struct {
	tcpmux.PushConn
	release context.CancelFunc
}

func (c *admittedConn) Close() error {
	defer c.release()
	return c.PushConn.Close()
}
