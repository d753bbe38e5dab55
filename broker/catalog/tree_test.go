package catalog

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
)

func treeKey(n int) string { return fmt.Sprintf("%05d", n) }

func TestTreeMatchesMap(t *testing.T) {
	const keys = 60
	rng := rand.New(rand.NewPCG(1, 0))
	trees, models := []tree[int]{{}}, []map[int]int{{}}
	for step := range 2000 {
		key, value := rng.IntN(keys), rng.IntN(2)*(step+1)
		tr, model := trees[step].with(treeKey(key), value), maps.Clone(models[step])
		model[key] = value
		trees, models = append(trees, tr), append(models, model)

		since := max(0, step-rng.IntN(100))
		var values []int
		var got, want [][2]int
		for k := range keys {
			if tr.get(treeKey(k)) != model[k] {
				t.Fatalf("step %d: key %d has value %d, want %d", step, k, tr.get(treeKey(k)), model[k])
			}
			if model[k] != 0 {
				values = append(values, model[k])
			}
			if old := models[since][k]; old != model[k] {
				want = append(want, [2]int{old, model[k]})
			}
		}
		if all := slices.Collect(tr.values()); !slices.Equal(all, values) || tr.len != len(values) {
			t.Fatalf("step %d: values %v with length %d, want %v", step, all, tr.len, values)
		}
		for old, next := range tr.diff(trees[since]) {
			got = append(got, [2]int{old, next})
		}
		if !slices.Equal(got, want) {
			t.Fatalf("step %d: diff since step %d is %v, want %v", step, since, got, want)
		}
	}
}

func BenchmarkTree(b *testing.B) {
	var tr tree[*Entry]
	keys := make([]string, 10000)
	for i := range keys {
		keys[i] = treeKey(i)
		tr = tr.with(keys[i], &Entry{})
	}
	b.Run("get", func(b *testing.B) {
		for i := 0; b.Loop(); i++ {
			tr.get(keys[i%len(keys)])
		}
	})
	b.Run("with", func(b *testing.B) {
		for i, e := 0, new(Entry); b.Loop(); i++ {
			tr.with(keys[i%len(keys)], e)
		}
	})
	b.Run("values", func(b *testing.B) {
		for b.Loop() {
			tr.values()(func(e *Entry) bool { return e != nil })
		}
	})
}
