package quorum

import (
	"fmt"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"felix.dev/felix/internal/testkit"
)

func TestAcceptsTestedRaftVersion(t *testing.T) {
	if err := checkRaftLibrary(); err != nil {
		t.Errorf("check the Raft library: got %v, want no error", err)
	}
	mod, err := os.ReadFile("../../go.mod")
	testkit.Must(t, err)
	if want := "github.com/hashicorp/raft " + testedRaftVersion + "\n"; !strings.Contains(string(mod), want) {
		t.Errorf("read go.mod: got another version of raft, want testedRaftVersion: %s", want)
	}
}

type futureWithoutShutdownCh struct{ raft.Future }

func TestRejectsChangedRaftFields(t *testing.T) {
	type server struct{ conf atomic.Value }
	holding := func(config any) *server {
		s := new(server)
		s.conf.Store(config)
		return s
	}
	check := func(r any) error { return checkPrivateConfig(r, func() time.Duration { return 0 }) }
	for change, tt := range map[string]struct {
		err  error
		want string
	}{
		"renamed field":  {check(&struct{ config atomic.Value }{}), "no field conf"},
		"retyped field":  {check(&struct{ conf atomic.Pointer[raft.Config] }{}), "no field conf"},
		"other content":  {check(holding(&raft.Config{})), "holds *raft.Config"},
		"unused field":   {check(holding(raft.Config{})), "ignores changes"},
		"changed future": {checkShutdownCh(&futureWithoutShutdownCh{}), "no field ShutdownCh"},
	} {
		if got := fmt.Sprint(tt.err); !strings.Contains(got, tt.want) || !strings.Contains(got, testedRaftVersion) {
			t.Errorf("check a library with a %s: got %s, want %q and the version to select", change, got, tt.want)
		}
	}
}
