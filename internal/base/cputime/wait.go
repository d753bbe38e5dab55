package cputime

import (
	"io/fs"
	"os"
	"path"
	"strconv"
	"strings"
	"time"
)

// Waited returns how long the process's threads together have been runnable without running, because of other
// processes or a quota. The result falls when a thread exits. It is 0 except on Linux.
func Waited() time.Duration { return waitedIn(os.DirFS("/proc/self/task")) }

func waitedIn(tasks fs.FS) (total time.Duration) {
	threads, _ := fs.ReadDir(tasks, ".") // missing on other systems
	for _, thread := range threads {
		b, _ := fs.ReadFile(tasks, path.Join(thread.Name(), "schedstat")) // the thread may have exited
		if fields := strings.Fields(string(b)); len(fields) >= 2 {
			nanos, _ := strconv.ParseInt(fields[1], 10, 64)
			total += time.Duration(nanos)
		}
	}
	return total
}
