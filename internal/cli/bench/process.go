package bench

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"time"

	"felix.dev/felix/client"
)

// closeTimeout is how long a broker process may take to shut down before it is killed.
const closeTimeout = 15 * time.Second

// process is a broker in a child process. It is not safe for concurrent use.
type process struct {
	cmd *exec.Cmd
	in  io.WriteCloser
	out *bufio.Reader
	brokerAccess
}

// connectInfo contains a broker's addresses and credentials. A broker process prints it as its first line.
type connectInfo struct {
	Addr   string `json:"addr"`
	Admin  string `json:"admin"`
	Tenant string `json:"tenant"`
	Token  string `json:"token"`
	CAFile string `json:"ca_file"`
}

// startProcess starts a command that implements the protocol of serveCommands. When ctx ends, the process is
// asked to exit, and is killed after closeTimeout.
func startProcess(ctx context.Context, command, env []string) (*process, error) {
	cmd := exec.CommandContext(ctx, command[0], command[1:]...) //nolint:gosec // runs this executable
	cmd.Env = append(os.Environ(), env...)
	cmd.Stderr = os.Stderr
	cmd.WaitDelay = closeTimeout
	in, err := cmd.StdinPipe()
	if err != nil {
		return nil, fmt.Errorf("bench: broker process: %w", err)
	}
	cmd.Cancel = in.Close // close standard input instead of killing, so that the process removes its data directory
	out, err := cmd.StdoutPipe()
	if err != nil {
		return nil, fmt.Errorf("bench: broker process: %w", err)
	}
	if err := cmd.Start(); err != nil {
		return nil, fmt.Errorf("bench: broker process: %w", err)
	}
	p := &process{cmd: cmd, in: in, out: bufio.NewReader(out)}
	var r connectInfo
	if err := p.readResponse(&r); err != nil {
		return nil, errors.Join(err, p.Close())
	}
	p.cfg = client.Config{Addrs: []string{r.Addr}, Tenant: r.Tenant, Token: r.Token, CAFile: r.CAFile}
	p.admin = newAdmin(r.Admin, r.Token)
	return p, nil
}

// readResponse decodes one line of the process's output, or returns the error that the line reports.
func (p *process) readResponse(into any) error {
	line, err := p.out.ReadBytes('\n')
	if err != nil {
		return fmt.Errorf("bench: the broker process exited: %w", err)
	}
	var failed struct {
		Error string `json:"error"`
	}
	if err := json.Unmarshal(line, &failed); err != nil {
		return fmt.Errorf("bench: unexpected output %q from the broker process: %w", line, err)
	}
	if failed.Error != "" {
		return fmt.Errorf("bench: broker process: %s", failed.Error)
	}
	return json.Unmarshal(line, into)
}

func (p *process) usage(_ context.Context, m samplePoint) (*usage, error) {
	if _, err := fmt.Fprintln(p.in, string(m)); err != nil {
		return nil, fmt.Errorf("bench: write to the broker process: %w", err)
	}
	u := new(usage)
	if err := p.readResponse(u); err != nil {
		return nil, err
	}
	return u, nil
}

// Close shuts the process down by closing its input. The process deletes its own data.
func (p *process) Close() error {
	p.closeIdle()
	_ = p.in.Close()
	t := time.AfterFunc(closeTimeout, func() { _ = p.cmd.Process.Kill() })
	defer t.Stop()
	if err := p.cmd.Wait(); err != nil {
		return fmt.Errorf("bench: broker process: %w", err)
	}
	return nil
}

// serveCommands implements the broker process's side of the protocol. It prints r, and then responds to each
// command with the process's usage until the input ends.
func serveCommands(r *connectInfo, in io.Reader, out io.Writer, sample func(samplePoint) (usage, error)) error {
	enc := json.NewEncoder(out)
	if err := enc.Encode(r); err != nil {
		return err
	}
	for s := bufio.NewScanner(in); s.Scan(); {
		u, err := sample(samplePoint(s.Text()))
		if err != nil {
			err = enc.Encode(map[string]string{"error": err.Error()})
		} else {
			err = enc.Encode(u)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
