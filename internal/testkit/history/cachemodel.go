package history

import (
	"maps"
	"math"
	"slices"

	"github.com/anishathalye/porcupine"
)

type cacheOpKind int

const (
	cacheGet cacheOpKind = iota
	cachePut
	cachePutIf
	cacheDelete
	cacheDeleteIf
	counterGet
	counterAdd
)

// cacheOp is an operation and its outcome. Each put writes a unique positive number, which the model also uses as the
// version for conditional writes. The value 0 means that the key is absent.
type cacheOp struct {
	kind cacheOpKind
	key  string
	// value is the number to write or add, and expect is the value that a conditional write requires.
	value, expect int64

	got     int64
	applied bool
	unknown bool // whether the outcome is unknown, so that the operation may take effect at any later time
}

var cacheModel = porcupine.Model{
	Partition: func(history []porcupine.Operation) [][]porcupine.Operation {
		byKey := map[string][]porcupine.Operation{}
		for _, o := range history {
			op, _ := o.Input.(cacheOp)
			byKey[op.key] = append(byKey[op.key], o)
		}
		return slices.Collect(maps.Values(byKey))
	},
	Init: func() any { return int64(0) },
	Step: func(state, input, _ any) (bool, any) {
		have, _ := state.(int64)
		op, _ := input.(cacheOp)
		legal, next := op.step(have)
		return legal || op.unknown, next
	},
}

func (op cacheOp) step(have int64) (legal bool, next int64) {
	switch op.kind {
	case cachePut:
		return true, op.value
	case cachePutIf, cacheDeleteIf:
		if have != op.expect {
			return !op.applied, have
		}
		return op.applied, op.value
	case cacheDelete:
		return op.got == have, 0
	case counterAdd:
		return op.got == have+op.value, have + op.value
	default:
		return op.got == have, have
	}
}

func (op cacheOp) toOperation(call, done int64) porcupine.Operation {
	if op.unknown {
		done = math.MaxInt64
	}
	return porcupine.Operation{Input: op, Call: call, Return: done}
}
