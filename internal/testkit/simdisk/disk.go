package simdisk

import (
	"io/fs"
	"sync/atomic"
	"time"

	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/broker/vfs/faultfs"
)

const (
	// Capacity is the size in bytes that every disk reports. SetFree reduces the usable part.
	Capacity = 4 << 30
	// SyncLatency is the duration of a sync on a healthy disk.
	SyncLatency = 200 * time.Microsecond
)

// Disk is an in-memory vfs.FS whose syncs take simulated time. Its methods are safe for concurrent use.
type Disk struct {
	*faultfs.FS

	capacity    atomic.Int64
	latency     atomic.Int64
	readLatency atomic.Int64
	bytesRead   atomic.Int64
}

// New returns an empty disk.
func New(seed uint64) *Disk { return Of(faultfs.New(seed)) }

// Of returns a healthy disk with the given contents, such as a crash image.
func Of(contents *faultfs.FS) *Disk {
	d := &Disk{FS: contents}
	d.capacity.Store(Capacity)
	d.SetSyncLatency(SyncLatency)
	return d
}

// With returns a new disk with the given contents, and with d's capacity and sync latency.
func (d *Disk) With(contents *faultfs.FS) *Disk {
	next := Of(contents)
	next.latency.Store(d.latency.Load())
	if capacity := d.capacity.Load(); capacity != Capacity {
		next.setCapacity(capacity)
	}
	return next
}

// SetSyncLatency sets the duration of later syncs.
func (d *Disk) SetSyncLatency(latency time.Duration) { d.latency.Store(int64(latency)) }

// SetReadLatency sets the duration of later reads, which is 0 on a healthy disk.
func (d *Disk) SetReadLatency(latency time.Duration) { d.readLatency.Store(int64(latency)) }

// BytesRead returns the total size of all reads.
func (d *Disk) BytesRead() int64 { return d.bytesRead.Load() }

// SetFree sets the free space, as if another program had used the rest.
func (d *Disk) SetFree(bytes int64) { d.setCapacity(d.Used() + bytes) }

func (d *Disk) setCapacity(capacity int64) {
	d.capacity.Store(capacity)
	d.SetSpace(capacity)
}

// Heal removes injected faults, and restores the free space and the latency.
func (d *Disk) Heal() {
	d.FS.Heal()
	d.SetReadLatency(0)
	d.capacity.Store(Capacity)
	d.SetSyncLatency(SyncLatency)
}

// Usage returns the size and the free space.
func (d *Disk) Usage(string) (total, free int64, err error) {
	return Capacity, max(d.capacity.Load()-d.Used(), 0), nil
}

func (d *Disk) sleepForSync() { time.Sleep(time.Duration(d.latency.Load())) }

// SyncDir implements vfs.FS.
func (d *Disk) SyncDir(name string) error {
	d.sleepForSync()
	return d.FS.SyncDir(name)
}

// OpenFile implements vfs.FS.
func (d *Disk) OpenFile(name string, flag int, perm fs.FileMode) (vfs.File, error) {
	f, err := d.FS.OpenFile(name, flag, perm)
	if err != nil {
		return nil, err
	}
	return file{f, d}, nil
}

type file struct {
	vfs.File

	disk *Disk
}

func (f file) Datasync() error {
	f.disk.sleepForSync()
	return f.File.Datasync()
}

func (f file) ReadAt(p []byte, offset int64) (int, error) {
	time.Sleep(time.Duration(f.disk.readLatency.Load()))
	f.disk.bytesRead.Add(int64(len(p)))
	return f.File.ReadAt(p, offset)
}

func (f file) PunchHole(offset, length int64) error { return vfs.PunchHole(f.File, offset, length) }
