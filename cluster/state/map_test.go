package state

import (
	"fmt"
	"iter"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

// The map grows to three levels and shrinks to empty, and earlier versions never change.
func TestMapAgreesWithAPlainOne(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	var m Map[int]
	plain := map[string]int{}
	for round := range 120 {
		before, plainBefore := m, maps.Clone(plain)
		change := func(put func(string, int), remove func(string)) {
			for range random.IntN(1 << random.IntN(12)) {
				key := fmt.Sprint(random.IntN(3000))
				if random.IntN(80) < round {
					delete(plain, key)
					remove(key)
					continue
				}
				plain[key] = random.IntN(3)
				put(key, plain[key])
			}
		}
		if round%7 == 3 {
			m = m.Edit(change)
		} else {
			change(func(k string, v int) { m = m.With(k, v) }, func(k string) { m = m.Without(k) })
		}
		key := fmt.Sprint(random.IntN(300))
		wantYields(t, m.All(), plain, func(string) bool { return true })
		wantYields(t, before.All(), plainBefore, func(string) bool { return true })
		wantYields(t, entriesFrom(m, key, ""), plain, func(k string) bool { return k >= key })
		wantYields(t, m.Prefix(key), plain, func(k string) bool { return strings.HasPrefix(k, key) })
		wantYields(t, Changed(before, m), plain, func(k string) bool {
			v, ok := plainBefore[k]
			return !ok || v != plain[k]
		})
		if m.Len() != len(plain) {
			t.Fatalf("round %d: %d keys, want %d", round, m.Len(), len(plain))
		}
	}
	for _, want := range slices.Sorted(maps.Keys(plain)) {
		if key, v := firstEntry(m); key != want || v != plain[want] {
			t.Fatalf("the first is %s=%d, want %s=%d", key, v, want, plain[want])
		}
		m = m.Without(want)
	}
	if m != (Map[int]{}) {
		t.Errorf("%d keys are left", m.Len())
	}
}

func wantYields(t *testing.T, got iter.Seq2[string, int], plain map[string]int, wanted func(string) bool) {
	t.Helper()
	keys := slices.DeleteFunc(slices.Sorted(maps.Keys(plain)), func(k string) bool { return !wanted(k) })
	for key, v := range got {
		if len(keys) == 0 || key != keys[0] || v != plain[key] {
			t.Fatalf("%s=%d is out of place, or should be %d", key, v, plain[key])
		}
		keys = keys[1:]
	}
	if len(keys) > 0 {
		t.Fatalf("%s is missing", keys[0])
	}
}

func numbered(n int) Map[int] {
	return Map[int]{}.Edit(func(put func(string, int), _ func(string)) {
		for i := range n {
			put(fmt.Sprint("1-", i), i)
		}
	})
}

func TestFindingAChangeReadsOneLeaf(t *testing.T) {
	before := numbered(20_000)
	read := 0
	before.With("1-777", 0).tree.root.ascendUnshared(before.tree.root, func(string, any) bool { read++; return true })
	if read == 0 || read > fanout {
		t.Errorf("%d values were read", read)
	}
}

func BenchmarkMapChange(b *testing.B) {
	for _, n := range []int{1000, 100_000} {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			m := numbered(n)
			b.ReportAllocs()
			for b.Loop() {
				m = m.With("1-777", 0)
			}
		})
	}
}

func TestMapOfKeysCountsThem(t *testing.T) {
	random := rand.New(rand.NewPCG(3, 4))
	for _, n := range []int{0, 1, 2, fanout + 1, 3000} {
		var keys []string
		plain := map[string]int{}
		for range n {
			key := fmt.Sprint(random.IntN(n))
			keys = append(keys, key)
			plain[key]++
		}
		m := mapOfKeys(keys, func(times int) int { return times })
		wantYields(t, m.All(), plain, func(string) bool { return true })
		if m.Len() != len(plain) {
			t.Errorf("%d keys, want %d", m.Len(), len(plain))
		}
	}
}

func TestABuiltMapCanBeChanged(t *testing.T) {
	for _, n := range []int{0, 1, fanout, fanout + 1, fanout*fanout + 1, 2000} {
		for _, late := range [][]int{nil, {0}, {n / 2, 5000, 7}} {
			var b mapBuilder[int]
			plain := map[string]int{}
			add := func(i, v int) { b.add(fmt.Sprintf("%04d", i), v); plain[fmt.Sprintf("%04d", i)] = v }
			for i := range n {
				add(i, 1)
			}
			for _, i := range late {
				add(i, 2)
			}
			m := b.build()
			if n > fanout {
				checkShape(t, m.tree.root)
			}
			wantYields(t, m.All(), plain, func(string) bool { return true })
			for key, want := range plain {
				if v, _ := m.Get(key); v != want || m.Len() != len(plain) {
					t.Fatalf("%d and %v: %s is %d in %d keys", n, late, key, v, m.Len())
				}
				m = m.Without(key)
				delete(plain, key)
			}
		}
	}
}

// checkShape checks the nodes below n, and returns the depth of all its leaves.
func checkShape(t *testing.T, n *node) (depth int) {
	for i, child := range n.children {
		below, size := checkShape(t, child)+1, len(child.keys)
		if size < fanout/4 || size > fanout || child.keys[0] != n.keys[i] || i > 0 && below != depth {
			t.Fatalf("the node of %s has %d keys and the depth %d", n.keys[i], size, below)
		}
		depth = below
	}
	return depth
}
