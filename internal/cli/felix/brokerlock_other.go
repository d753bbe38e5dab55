//go:build !unix

package felix

// findRunningBroker finds no broker, because brokers do not lock their data directory on this platform.
func findRunningBroker(string) (dataDir, process string) { return "", "" }
