package faultfs

import (
	"strings"
	"syscall"
)

// Op is an operation on the file system or on a file.
type Op uint8

// The operations that can be counted, blocked and made to fail.
const (
	OpOpen Op = iota
	OpRead
	OpWrite
	OpDatasync
	OpTruncate
	OpRename
	OpRemove
	OpMkdir
	OpReadDir
	OpStat
	OpSyncDir
	OpLink
	numOps
)

var opNames = [numOps]string{"open", "read", "write", "datasync", "truncate", "rename", "remove", "mkdir", "readdir", "stat", "syncdir", "link"}

func (o Op) String() string {
	if o < numOps {
		return opNames[o]
	}
	return "unknown"
}

// Fault describes an injected failure of an operation.
type Fault struct {
	Op    Op
	Name  func(name string) bool // selects the paths that fail, or all if nil; a rename or link passes its new path
	Skip  int                    // number of matching calls that succeed before the first failure
	Times int                    // number of calls that fail; 0 means one, and a negative value means all
	Err   error                  // the error to return; defaults to EIO
	Bytes int                    // for OpWrite, the number of bytes written before the failure
}

// HasSuffix returns a Fault.Name function that matches paths ending in suffix.
func HasSuffix(suffix string) func(string) bool {
	return func(name string) bool { return strings.HasSuffix(name, suffix) }
}

// Inject adds a fault. If several faults match an operation, the earliest added applies.
func (f *FS) Inject(fault Fault) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if fault.Err == nil {
		fault.Err = syscall.EIO
	}
	if fault.Times == 0 {
		fault.Times = 1
	}
	f.faults = append(f.faults, &fault)
}

// Heal removes all faults, the space limit and the read-only state.
func (f *FS) Heal() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.faults, f.spaceLimit, f.readOnly = nil, -1, false
}

// SetSpace limits the total size of all files. A write beyond it fails with ENOSPC. A negative value removes the limit.
func (f *FS) SetSpace(bytes int64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.spaceLimit = bytes
}

// SetReadOnly sets whether modifications fail with EROFS.
func (f *FS) SetReadOnly(on bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.readOnly = on
}

// SetWriteback sets the probability that a write makes some of the file's dirty sectors durable without a sync.
func (f *FS) SetWriteback(p float64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.writebackProbability = p
}

// Hold blocks matching operations, before they take effect, until the release function is called. The entered channel
// receives the path of each blocked call. The name function selects paths like Fault.Name.
func (f *FS) Hold(op Op, name func(string) bool) (entered <-chan string, release func()) {
	h := &hold{op: op, name: name, entered: make(chan string, 64), released: make(chan struct{})}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.holds = append(f.holds, h)
	return h.entered, func() {
		f.mu.Lock()
		defer f.mu.Unlock()
		for i, other := range f.holds {
			if other == h {
				f.holds = append(f.holds[:i:i], f.holds[i+1:]...)
				close(h.released)
			}
		}
	}
}

type hold struct {
	op       Op
	name     func(string) bool
	entered  chan string
	released chan struct{}
}

// Counts is the number of calls of each operation, including failed ones.
type Counts [numOps]int

// Of returns the count of one operation.
func (c Counts) Of(op Op) int { return c[op] }

// Counts returns the number of calls of each operation since New.
func (f *FS) Counts() Counts {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.counts
}

// OpenFiles returns the number of open file handles.
func (f *FS) OpenFiles() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.openFiles
}

// enter counts an operation, blocks while a Hold matches it, and returns the fault to apply or nil. It returns
// with mu held.
func (f *FS) enter(op Op, name string) *Fault {
	f.mu.Lock()
	f.counts[op]++
	for i := 0; i < len(f.holds); i++ {
		h := f.holds[i]
		if h.op != op || (h.name != nil && !h.name(name)) {
			continue
		}
		f.mu.Unlock()
		select {
		case h.entered <- name:
		default: // the channel is full because the test does not read it, so drop the name
		}
		<-h.released
		f.mu.Lock()
		i = -1 // restart the loop, because releasing h removed it from f.holds
	}
	for _, fault := range f.faults {
		if fault.Op != op || fault.Times == 0 || (fault.Name != nil && !fault.Name(name)) {
			continue
		}
		if fault.Skip > 0 {
			fault.Skip--
			continue
		}
		if fault.Times > 0 {
			fault.Times--
		}
		return fault
	}
	return nil
}
