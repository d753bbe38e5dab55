package main

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
)

// process is a child process of this program that runs a NATS server. See serve.
type process struct {
	cfg serverConfig
	cmd *exec.Cmd
	in  io.Writer
	out *json.Decoder
}

// startProcess starts a server process. The server is ready once it has responded to the first request.
func startProcess(cfg serverConfig) (*process, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	p := &process{cfg: cfg, cmd: exec.Command(self, serverCommand)}
	p.cmd.Stderr = os.Stderr
	if p.in, err = p.cmd.StdinPipe(); err != nil {
		return nil, err
	}
	out, err := p.cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	p.out = json.NewDecoder(out)
	if err := json.NewEncoder(p.in).Encode(cfg); err != nil {
		return nil, err
	}
	return p, p.cmd.Start()
}

func (p *process) sendRequest(r request) (u usage, err error) {
	if err = json.NewEncoder(p.in).Encode(r); err == nil {
		err = p.out.Decode(&u)
	}
	if err != nil {
		return u, fmt.Errorf("server process: %w", err)
	}
	return u, nil
}

func (p *process) kill() {
	_ = p.cmd.Process.Kill() // the process may already have exited
	_ = p.cmd.Wait()         // the error only reports the kill
}
