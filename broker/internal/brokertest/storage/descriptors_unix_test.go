//go:build unix

package storage

import (
	"fmt"
	"os"
	"os/exec"
	"syscall"
	"testing"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

func TestMoreStreamsThanDescriptors(t *testing.T) {
	testkit.Long(t)
	const child, limit, streams = "FELIX_TEST_LOW_NOFILE", 64, 100
	if os.Getenv(child) == "" { // the limit applies to the whole process
		t.Parallel()
		cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
		cmd.Env = append(os.Environ(), child+"=1")
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		return
	}
	if err := syscall.Setrlimit(syscall.RLIMIT_NOFILE, &syscall.Rlimit{Cur: limit, Max: limit}); err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	for round := range 2 {
		r := brokertest.StartDev(t, dir)
		c, api := r.Client(), r.Admin()
		for i := range streams {
			name := fmt.Sprint("s", i)
			if round == 0 {
				if _, _, err := api.CreateStream(brokertest.Bounded(t), admin.StreamSpec{Name: brokertest.Named(name), Durability: "Durable"}, ""); err != nil {
					t.Fatal(err)
				}
			}
			brokertest.PublishNumbers(t, c, name, round, 1)
			brokertest.ReadNumbers(t, c, name, client.Earliest(), 0, round+1)
		}
		_ = c.Close()
		r.Stop()
	}
}
