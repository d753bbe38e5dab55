// Package manual runs the manual's Go snippets against a simulated broker. hack/house verifies that each snippet is a
// copy of lines that a test runs.
package manual
