package quorum

import (
	"fmt"
	"io"
	"time"

	"github.com/hashicorp/raft"

	"felix.dev/felix/internal/base/sleep"
)

// installProgressTimeout is how long a leader waits for a follower's next progress frame before it fails the install.
const installProgressTimeout = 15 * time.Second

// InstallSnapshot sends a manifest and waits while the follower reports progress in fetching the missing data.
// Compaction retains the entries after the snapshot in the meantime.
func (t *transport) InstallSnapshot(id raft.ServerID, addr raft.ServerAddress, args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, manifest io.Reader) error {
	l, err := t.link(addr)
	if err != nil {
		return err
	}
	data := make([]byte, args.Size)
	if _, err := io.ReadFull(manifest, data); err != nil {
		return fmt.Errorf("quorum: read a snapshot of %d bytes: %w", args.Size, err)
	}
	if !t.leads(args.Term) { // after a loss of leadership, the snapshot may come from a later leader
		return ErrNotLeader
	}
	t.g.log.holdEntries(string(id), args.LastLogIndex)
	defer t.g.log.releaseHold(string(id))
	return t.sendWithRetry(l, id, args.Term, func() error {
		err := t.sendInstall(l, id, args, resp, data)
		if err != nil && t.g.log.snapshotIndex() == args.LastLogIndex {
			// errNotStored makes sendWithRetry resend. If there is a newer snapshot, raft sends that one instead.
			return fmt.Errorf("%w: %w", errNotStored, err)
		}
		return err
	})
}

func (t *transport) sendInstall(l *link, id raft.ServerID, args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, manifest []byte) error {
	done := make(chan error, 1)
	alive := make(chan struct{}, 1)
	var response raft.InstallSnapshotResponse
	cancel, err := l.senders[connData].start(t.g.closing, t.g.n.cfg.Timings.Heartbeat, frameInstall, t.g.id, &call{
		done: func(f frame, err error) {
			if err == nil {
				response.Term, response.Success, err = decodeInstallResponse(f.body)
			}
			done <- err
		},
		progress: func() { sleep.Wake(alive) },
	}, encodeInstall(args), manifest)
	if err != nil {
		return err
	}
	silent := time.NewTimer(installProgressTimeout)
	defer silent.Stop()
	for {
		select {
		case err := <-done:
			if err == nil {
				response.RPCHeader = rpcHeader(l.name)
				*resp = response
				if response.Success {
					t.progress.recordMatch(id, args.Term, args.LastLogIndex)
				}
			}
			return err
		case <-alive:
			t.g.log.holdEntries(string(id), args.LastLogIndex)
			silent.Reset(installProgressTimeout)
		case <-silent.C:
			cancel()
			l.senders[connData].dropIfUnresponsive()
			return errTimeout
		case <-t.g.closing:
			cancel()
			return ErrClosed
		}
	}
}
