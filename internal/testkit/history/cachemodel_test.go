package history

import (
	"testing"

	"github.com/anishathalye/porcupine"
)

func TestCacheModelRejectsAnomalies(t *testing.T) {
	for name, ops := range map[string][]cacheOp{
		"stale read":     {{kind: cachePut, value: 1}, {kind: cachePut, value: 2}, {kind: cacheGet, got: 1}},
		"two winners":    {{kind: cachePutIf, value: 1, applied: true}, {kind: cachePutIf, value: 2, applied: true}},
		"repeated add":   {{kind: counterAdd, value: 1, unknown: true}, {kind: counterGet, got: 2}},
		"reverted write": {{kind: cachePut, value: 1, unknown: true}, {kind: cacheGet, got: 1}, {kind: cacheGet}},
	} {
		var history []porcupine.Operation
		for i, op := range ops {
			history = append(history, op.toOperation(int64(2*i), int64(2*i+1)))
		}
		if porcupine.CheckOperations(cacheModel, history) || !porcupine.CheckOperations(cacheModel, history[:len(ops)-1]) {
			t.Errorf("%s: exactly the last operation should be illegal", name)
		}
	}
}
