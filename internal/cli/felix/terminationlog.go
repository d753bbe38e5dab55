package felix

import "os"

// kubernetesTerminationLog is the file that the kubelet copies into the status of a terminated container.
const kubernetesTerminationLog = "/dev/termination-log"

// writeTerminationLog records why a broker failed, so that the operator can report the cause without permission to read
// logs. It never creates the file, which exists only in a pod. Failures are ignored, because the cause is also printed.
func writeTerminationLog(path string, cause error) {
	if info, err := os.Stat(path); err == nil && info.Mode().IsRegular() {
		_ = os.WriteFile(path, []byte(oneLine(cause)), 0o600)
	}
}
