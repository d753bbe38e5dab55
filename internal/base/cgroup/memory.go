package cgroup

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// Memory is a cgroup with a memory limit and no swap.
type Memory struct {
	Group

	events string // name of the file that counts OOM kills
}

// NewMemory creates a cgroup with a limit in bytes. The caller must remove it.
func NewMemory(limit int64) (*Memory, error) {
	group, err := New("memory")
	if err != nil {
		return nil, err
	}
	bytes := strconv.FormatInt(limit, 10)
	g, limitFile, swapFile, swap := &Memory{group, "memory.events"}, "memory.max", "memory.swap.max", "0"
	if _, err := os.Stat(filepath.Join(g.dir, "memory.limit_in_bytes")); err == nil {
		g.events, limitFile, swapFile, swap = "memory.oom_control", "memory.limit_in_bytes", "memory.memsw.limit_in_bytes", bytes
	}
	if err := g.write(limitFile, bytes); err != nil {
		err = fmt.Errorf("limit the cgroup's memory: %w; set %s to a cgroup that enables the memory controller", err, parentVariable)
		return nil, errors.Join(err, g.Remove())
	}
	if err := g.write(swapFile, swap); err != nil && !errors.Is(err, fs.ErrNotExist) { // swap accounting is optional
		return nil, errors.Join(err, g.Remove())
	}
	return g, nil
}

// CountSockets makes cgroup v1 count TCP buffers, which it does only if they have a limit. Cgroup v2 always counts them.
func (g *Memory) CountSockets() error {
	if err := g.write("memory.kmem.tcp.limit_in_bytes", "64G"); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("count the cgroup's socket buffers: %w", err)
	}
	return nil
}

// Unreclaimable returns the cgroup's memory without the page cache, and the part of it that is in socket buffers.
func (g *Memory) Unreclaimable() (total, sockets int64, _ error) {
	const kernelV1, socketsV1 = "memory.kmem.usage_in_bytes", "memory.kmem.tcp.usage_in_bytes"
	text, err := os.ReadFile(filepath.Join(g.dir, "memory.stat"))
	if err != nil {
		return 0, 0, err
	}
	fields := strings.Fields(string(text))
	for _, file := range []string{kernelV1, socketsV1} {
		if value, err := os.ReadFile(filepath.Join(g.dir, file)); err == nil {
			fields = append(fields, file, strings.TrimSpace(string(value)))
		}
	}
	for i := 0; i+1 < len(fields); i += 2 {
		n, err := strconv.ParseUint(fields[i+1], 10, 64)
		if err != nil {
			return 0, 0, err
		}
		switch fields[i] {
		case "sock", socketsV1:
			sockets += int64(n)
		case "anon", "rss", "shmem", "kernel", kernelV1:
			total += int64(n)
		}
	}
	return total + sockets, sockets, nil
}

// OOMKills returns the number of processes that the kernel has killed for exceeding the limit.
func (g *Memory) OOMKills() (int, error) {
	text, err := os.ReadFile(filepath.Join(g.dir, g.events))
	if err != nil {
		return 0, err
	}
	for line := range strings.Lines(string(text)) {
		if count, ok := strings.CutPrefix(strings.TrimSpace(line), "oom_kill "); ok {
			return strconv.Atoi(count)
		}
	}
	return 0, fmt.Errorf("%s does not count OOM kills", g.events)
}
