package render

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/novaplan/novaplan/cluster/api/wire"
)

// maxNamedKeys is how many elements of a block are named before only their number is given.
const maxNamedKeys = 8

// fewKeys is like keyRanges, but returns "" for more than maxNamedKeys rows. Only terminations are worth longer lists.
func fewKeys(rows []*wire.Change) string {
	if len(rows) > maxNamedKeys {
		return ""
	}
	return keyRanges(rows)
}

// sortedKeyRanges is like keyRanges, but puts numbers in their order. Terminations come in the order of their
// addresses, where [10] precedes [2].
func sortedKeyRanges(rows []*wire.Change) string {
	sorted := slices.Clone(rows)
	slices.SortStableFunc(sorted, func(a, b *wire.Change) int {
		return cmp.Compare(sortIndex(a), sortIndex(b))
	})
	return keyRanges(sorted)
}

// sortIndex returns the number of a row's element, or -1 if its key is a name.
func sortIndex(c *wire.Change) int {
	if n, ok := indexOf(c); ok {
		return n
	}
	return -1
}

// keyRanges names the elements of a block that rows are about, such as "[3]-[5]" or "a, b". It returns "" for a single
// row, and if there are too many ranges.
func keyRanges(rows []*wire.Change) string {
	if len(rows) < 2 {
		return ""
	}
	var runs []string
	for i := 0; i < len(rows); {
		last := i
		for last+1 < len(rows) && isNextIndex(rows[last], rows[last+1]) {
			last++
		}
		if last > i+1 { // Two keys are not worth a range.
			runs = append(runs, keyOf(rows[i])+"-"+keyOf(rows[last]))
			i = last + 1
			continue
		}
		runs = append(runs, keyOf(rows[i]))
		i++
	}
	if len(runs) > maxNamedKeys {
		return ""
	}
	return strings.Join(runs, ", ")
}

func keyOf(c *wire.Change) string {
	_, key := splitAddress(c.Address)
	return displayKey(key)
}

// isNextIndex reports whether b has the number after a's: web[4] after web[3].
func isNextIndex(a, b *wire.Change) bool {
	n, okA := indexOf(a)
	m, okB := indexOf(b)
	return okA && okB && m == n+1
}

func indexOf(c *wire.Change) (int, bool) {
	n, err := strconv.Atoi(strings.Trim(keyOf(c), "[]"))
	return n, err == nil && strings.HasPrefix(keyOf(c), "[")
}
