// Package procgroup runs a child in its own process group, so that Ctrl-C reaches only the parent, which then decides
// when to stop the child.
package procgroup
