package main

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"

	"github.com/nats-io/nats.go"
)

// process is the child that runs serve.
type process struct {
	endpoint
	cmd *exec.Cmd
	in  io.WriteCloser
	out *json.Decoder
}

func startServer() (*process, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	p := &process{cmd: exec.Command(self, "--server")}
	p.cmd.Stderr = os.Stderr
	if p.in, err = p.cmd.StdinPipe(); err != nil {
		return nil, err
	}
	out, err := p.cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := p.cmd.Start(); err != nil {
		return nil, err
	}
	p.out = json.NewDecoder(out)
	if err := p.out.Decode(&p.endpoint); err != nil {
		return nil, fmt.Errorf("start the server: %w", errors.Join(err, p.stop()))
	}
	return p, nil
}

func (p *process) connect() (*nats.Conn, error) {
	cert, err := x509.ParseCertificate(p.Certificate)
	if err != nil {
		return nil, err
	}
	conf := &tls.Config{MinVersion: tls.VersionTLS13, RootCAs: x509.NewCertPool()}
	conf.RootCAs.AddCert(cert)
	return nats.Connect(p.Addr, nats.Secure(conf), nats.Timeout(timeout), nats.NoReconnect())
}

func (p *process) usage() (u usage, err error) {
	if _, err = fmt.Fprintln(p.in); err == nil {
		err = p.out.Decode(&u)
	}
	return u, err
}

func (p *process) stop() error { return errors.Join(p.in.Close(), p.cmd.Wait()) }
