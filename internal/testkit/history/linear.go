package history

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/anishathalye/porcupine"
)

// maxLinearizabilityOps is the number of most recent operations per shard that the linearizability check covers. The
// check's memory use is quadratic in this number.
const maxLinearizabilityOps = 1500

// logOp is an operation on a shard, together with the offset that it returned.
type logOp struct {
	kind   opKind
	offset uint64
	// prevEnd is the offset after the preceding record, so the offsets in [prevEnd, offset) are control records. With
	// prevEnd, the search can discard early every operation order that contradicts the log.
	prevEnd uint64
}

type opKind uint8

const (
	opAppend opKind = iota // appends a record at offset
	opRead                 // receives the record at offset
	opEnd                  // subscribes at the end of the log, which is offset
)

// logModel is the sequential specification of a log. Its state is the offset after the last record. An append may skip
// offsets, because unobserved offsets may hold control records.
var logModel = porcupine.Model{
	Init: func() any { return uint64(0) },
	Step: func(state, in, _ any) (bool, any) {
		next, _ := state.(uint64)
		op, _ := in.(logOp)
		switch op.kind {
		case opAppend:
			return op.prevEnd <= next && next <= op.offset, op.offset + 1
		case opRead:
			return op.offset < next, next
		case opEnd:
			return op.prevEnd <= next && next <= op.offset, op.offset
		}
		return false, next
	},
	DescribeOperation: func(in, _ any) string {
		op, _ := in.(logOp)
		return fmt.Sprintf("%s %d", [...]string{"append", "read", "end"}[op.kind], op.offset)
	},
}

// checkLinearizability checks the last maxLinearizabilityOps operations of each shard. A subset of a linearizable
// history is linearizable, provided that it includes the append for each of its reads.
func checkLinearizability(h History, f *violationList, timeout time.Duration) {
	for shard, ops := range operations(h) {
		slices.SortFunc(ops, func(a, b porcupine.Operation) int { return cmp.Compare(a.Call, b.Call) })
		ops = ops[max(0, len(ops)-maxLinearizabilityOps):]
		ops = withAppends(ops)
		switch porcupine.CheckOperationsTimeout(logModel, ops, timeout) {
		case porcupine.Illegal:
			f.add(NotLinear, shard, "there is no order of the last %d operations that explains their answers", len(ops))
		case porcupine.Unknown:
			f.add(NotChecked, shard, "no order of the last %d operations was found or excluded within %v", len(ops), timeout)
		case porcupine.Ok:
		}
	}
}

func operations(h History) map[Shard][]porcupine.Operation {
	all := map[Shard][]porcupine.Operation{}
	for shard, list := range intervals(h) {
		for _, i := range list {
			kind := opAppend
			if i.isSubscribe {
				kind = opEnd
			}
			all[shard] = append(all[shard], porcupine.Operation{Input: logOp{kind: kind, offset: i.offset()}, Call: i.call, Return: i.done})
		}
	}
	for n := range h.Readers {
		r := &h.Readers[n]
		for _, d := range r.Deliveries {
			all[r.Shard] = append(all[r.Shard], porcupine.Operation{ClientId: n, Input: logOp{kind: opRead, offset: d.Offset}, Call: d.At, Return: d.At})
		}
	}
	return all
}

// withAppends drops the reads whose append is not in ops, and sets prevEnd for the remaining operations.
func withAppends(ops []porcupine.Operation) []porcupine.Operation {
	var appended []uint64
	for _, o := range ops {
		if in, _ := o.Input.(logOp); in.kind == opAppend {
			appended = append(appended, in.offset)
		}
	}
	slices.Sort(appended)
	ops = slices.DeleteFunc(ops, func(o porcupine.Operation) bool {
		in, _ := o.Input.(logOp)
		_, ok := slices.BinarySearch(appended, in.offset)
		return in.kind == opRead && !ok
	})
	for i := range ops {
		in, _ := ops[i].Input.(logOp)
		if at, _ := slices.BinarySearch(appended, in.offset); at > 0 {
			in.prevEnd = appended[at-1] + 1
			ops[i].Input = in
		}
	}
	return ops
}
