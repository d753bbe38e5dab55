package main

import (
	"crypto/tls"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/nats-io/nats.go"

	"felix.dev/felix/internal/transport/freeport"
)

// deployment is one NATS server or a cluster.
type deployment struct {
	processes []*process
	tls       *tls.Config
	addr      string // address for new connections
	dir       string // data directory; empty if JetStream is disabled
}

// startServer starts one NATS server without JetStream.
func startServer() (*deployment, error) { return deploy(1, "", false) }

// deploy starts n servers, each named after its client address. The deployment removes dir when it stops.
func deploy(n int, dir string, syncAlways bool) (_ *deployment, err error) {
	d := &deployment{dir: dir}
	defer func() {
		if err != nil {
			err = errors.Join(err, d.stop())
		}
	}()
	id, err := newIdentity()
	if err != nil {
		return nil, err
	}
	if d.tls, err = id.config(); err != nil {
		return nil, err
	}
	ports, err := freePorts(2 * n)
	if err != nil {
		return nil, err
	}
	d.addr = localAddr(ports[0])
	for i := range n {
		cfg := serverConfig{Identity: id, Port: ports[i], SyncAlways: syncAlways}
		if dir != "" {
			cfg.StoreDir = filepath.Join(dir, fmt.Sprint(i))
		}
		if n > 1 {
			cfg.ClusterPort, cfg.Routes = ports[n+i], ports[n:]
		}
		p, err := startProcess(cfg)
		if err != nil {
			return nil, err
		}
		d.processes = append(d.processes, p)
	}
	_, err = d.usage()
	return d, err
}

func localAddr(port int) string { return fmt.Sprintf("127.0.0.1:%d", port) }

// freePorts returns ports that are free for TCP and UDP, and that the kernel does not assign to other sockets.
func freePorts(n int) (ports []int, _ error) {
	for range n {
		addr, err := freeport.Reserve()
		if err != nil {
			return nil, err
		}
		ports = append(ports, int(addr.Port()))
	}
	return ports, nil
}

// connect opens a connection, which lasts until the process exits.
func (d *deployment) connect(more ...nats.Option) (*nats.Conn, error) {
	return nats.Connect(d.addr, append([]nats.Option{nats.Secure(d.tls), nats.Timeout(timeout), nats.NoReconnect()}, more...)...)
}

func (d *deployment) usage() (usage, error) { return d.sendRequest(request{}) }

func (d *deployment) sendRequest(r request) (sum usage, _ error) {
	for _, p := range d.processes {
		u, err := p.sendRequest(r)
		if err != nil {
			return sum, err
		}
		sum.CPU += u.CPU
		sum.RSS += u.RSS
		sum.At = u.At
	}
	return sum, nil
}

func (d *deployment) stop() error {
	for _, p := range d.processes {
		p.kill()
	}
	return os.RemoveAll(d.dir)
}
