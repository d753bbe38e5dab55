// Package changes tells a periodic loop which of its subjects have changed or are due, so that an idle subject costs
// the loop nothing.
//
//	subject ──Source.Note──> Feed ──> one Queue for each loop ──Take──> visit
//	                                          ^                          │
//	                                          └──────── Add, AddAt ──────┘
//
// Two rules make that safe:
//
//   - A subject reports a change after the change is visible. A loop takes a key before it reads the subject. The loop
//     therefore either sees the change or finds the key in its queue again.
//   - Taking a key removes its schedule. Every visit must therefore add the key again if the subject has unfinished work,
//     or a condition that only time changes.
//
// A queue also orders a sweep of all subjects at its first use and every [SweepInterval], which limits the delay that
// a missing report can cause.
//
// Everything here is safe for concurrent use, starts no goroutine and does no I/O, so it may be called under any lock.
package changes
