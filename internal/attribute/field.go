package attribute

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/spec"
)

// field compares, copies and shows one field of spec.Instance.
type field struct {
	equal func(a, b *block) bool
	copy  func(to, from *block)
	lines []line // by default, one with the whole value
}

// line is a line that a plan shows for an edited Setting.
type line struct {
	suffix string // follows the attribute's name
	value  func(*block) any
}

func compared[T any](at func(*block) *T, equal func(a, b T) bool) field {
	return field{
		equal: func(a, b *block) bool { return equal(*at(a), *at(b)) },
		copy:  func(to, from *block) { *at(to) = *at(from) },
		lines: []line{{"", func(b *block) any { return *at(b) }}},
	}
}

func value[T comparable](at func(*block) *T) field {
	return compared(at, func(a, b T) bool { return a == b })
}

func nested[T comparable](at func(*block) **T) field {
	return compared(at, func(a, b *T) bool { return a == b || a != nil && b != nil && *a == *b })
}

func list[T comparable](at func(*block) *[]T) field    { return compared(at, slices.Equal) }
func textMap(at func(*block) *map[string]string) field { return compared(at, maps.Equal) }

func (f field) withLines(lines ...line) field { f.lines = lines; return f }

// Format returns a value as plans show it. Addresses are short, and durations have no trailing zero units.
func Format(v any) string {
	switch v := v.(type) {
	case spec.Address:
		return v.Short()
	case time.Duration:
		return phrase.Duration(v)
	}
	return fmt.Sprint(v)
}
