//go:build unix

package pgserver

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"strconv"
	"syscall"
)

// as is whom the programs run as: nobody special, unless we are root.
type as struct{ uid, gid uint32 }

// whom looks for a user that PostgreSQL can run as; nil: the one that we are.
func whom() (*as, error) {
	if os.Getuid() != 0 {
		return nil, nil //nolint:nilnil // documented: the one that we are
	}
	for _, name := range []string{"postgres", "nobody"} {
		u, err := user.Lookup(name)
		if err != nil {
			continue
		}
		uid, err := strconv.ParseUint(u.Uid, 10, 32)
		gid, gerr := strconv.ParseUint(u.Gid, 10, 32)
		if err == nil && gerr == nil {
			return &as{uint32(uid), uint32(gid)}, nil
		}
	}
	return nil, errors.New("pgserver: PostgreSQL cannot run as root, and neither user 'postgres' nor user 'nobody' exists")
}

// apply has a command run as the user, in a process group of its own.
func (a *as) apply(c *exec.Cmd) {
	c.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if a != nil {
		c.SysProcAttr.Credential = &syscall.Credential{Uid: a.uid, Gid: a.gid}
	}
}

// give makes a path the user's.
func (a *as) give(path string) error {
	if a == nil {
		return nil
	}
	if err := os.Chown(path, int(a.uid), int(a.gid)); err != nil {
		return fmt.Errorf("pgserver: %w", err)
	}
	return nil
}
