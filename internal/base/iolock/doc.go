// Package iolock provides the locks that may be held while waiting for a disk, the network or a timer.
//
// In a testing/synctest bubble, the clock does not advance while a goroutine waits for a sync.Mutex. A holder that waits
// for a simulated disk would therefore never finish. After [Simulate], these locks wait on a sync.Cond, which lets the
// clock advance. Otherwise they are the locks of package sync.
package iolock
