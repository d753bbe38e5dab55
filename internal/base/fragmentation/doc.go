// Package fragmentation measures the heap's fragmentation for the memory budget.
//
// Go does not move objects, so a few long-lived ones can keep many partly empty pages in use. No collection frees them.
// The heap belongs to the whole process, so only a command that runs one broker calls Measure.
package fragmentation
