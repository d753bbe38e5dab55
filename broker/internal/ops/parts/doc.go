// Package parts gives tests in other directories the components of a running broker, without adding to the public API
// of package broker.
package parts
