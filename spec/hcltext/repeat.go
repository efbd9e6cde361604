package hcltext

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
)

// repetition holds the keys of a repeated block, in HCL.
type repetition struct {
	iterator string
	keys     []string
}

// repeatedBody returns one body with count or for_each for all elements. It reports false if their nested blocks differ
// in kind or number, or if their indices have gaps.
func repeatedBody(elements []element) ([]item, bool) {
	r := repetition{keys: make([]string, len(elements))}
	bodies := make([][]item, len(elements))
	for i, e := range elements {
		r.iterator, r.keys[i] = KeyOf(e.Address)
		if r.iterator != EachKey && r.keys[i] != strconv.Itoa(i) {
			return nil, false
		}
		bodies[i] = e.body
	}
	repeat := item{name: "count", value: strconv.Itoa(len(elements))}
	if r.iterator == EachKey {
		repeat = item{name: "for_each", value: "toset(" + enclose("[", r.keys, "]") + ")"}
	}
	body, ok := r.mergeBodies(bodies)
	return slices.Insert(body, 0, repeat), ok
}

func (r repetition) mergeBodies(bodies [][]item) (merged []item, ok bool) {
	values := map[string][]string{}
	blocks := make([][]item, len(bodies))
	for i, body := range bodies {
		for _, it := range body {
			if it.isBlock() {
				blocks[i] = append(blocks[i], it)
				continue
			}
			if values[it.name] == nil {
				values[it.name], merged = make([]string, len(bodies)), append(merged, it)
			}
			values[it.name][i] = it.value
		}
		if !slices.EqualFunc(blocks[0], blocks[i], func(a, b item) bool { return a.name == b.name }) {
			return nil, false
		}
	}
	for i := range merged {
		merged[i].value = r.mergeValues(values[merged[i].name])
	}
	for n, block := range blocks[0] {
		inner := make([][]item, len(blocks))
		for i := range blocks {
			inner[i] = blocks[i][n].body
		}
		block.body, ok = r.mergeBodies(inner)
		if !ok {
			return nil, false
		}
		merged = append(merged, block)
	}
	return merged, true
}

// mergeValues returns an expression that has each element's value. An empty value stands for an omitted attribute.
func (r repetition) mergeValues(values []string) string {
	period := periodOf(values)
	if period == 1 {
		return values[0]
	}
	for i := range values {
		values[i] = cmp.Or(values[i], "null")
	}
	if r.iterator == CountIndex && period <= len(values)/2 {
		return enclose("[", values[:period], "]") + "[count.index % " + strconv.Itoa(period) + "]"
	}
	for i := range values {
		values[i] = r.keys[i] + " = " + values[i]
	}
	return enclose("{ ", values, " }") + "[" + r.iterator + "]"
}

// maxPeriod limits the length of the cycles that periodOf finds.
const maxPeriod = 64

// periodOf returns after how many elements a list repeats itself, or its length.
func periodOf(values []string) int {
	for n := 1; n < min(len(values), maxPeriod); n++ {
		if slices.Equal(values[n:], values[:len(values)-n]) {
			return n
		}
	}
	return len(values)
}

// maxInline is the longest list or object that is written on one line.
const maxInline = 72

// enclose joins the parts of a list or object.
func enclose(opening string, parts []string, closing string) string {
	if inline := strings.Join(parts, ", "); len(inline) <= maxInline {
		return opening + inline + closing
	}
	lines := strings.ReplaceAll("\n"+strings.Join(parts, ",\n"), "\n", "\n  ")
	return strings.TrimSpace(opening) + lines + ",\n" + strings.TrimSpace(closing)
}
