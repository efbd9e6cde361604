// Package listing filters lists of hosts, instances, volumes and images, and cuts them into pages. Begin at Select.
package listing

import (
	"cmp"
	"encoding/base64"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/spec"
)

// Facts are the properties of a row that a Query can ask for. Those that a row lacks are empty.
type Facts struct {
	Address, Name, Host, HostName, Zone, State string
}

// Query selects rows. Zero fields select everything.
type Query struct {
	// Visible reports whether the caller may know of an address. Other rows are neither listed nor counted.
	Visible func(spec.Address) bool

	Name, Zone, State string
	Host              string // a host's name or address

	Next          string // from the previous page
	Offset, Limit int
}

// Page is the part of a list that a Query selects.
type Page[T any] struct {
	Rows  []T    // never nil
	Total int    // matches on all pages
	Next  string // empty on the last page
}

// Select returns the rows that match q. A whole list keeps its order. Pages are in the order of
// addresses and continue after an address, so a row that exists throughout appears exactly once, whatever else changes.
func Select[T any](rows []T, q Query, factsOf func(*T) Facts) (Page[T], error) {
	after, err := base64.RawURLEncoding.DecodeString(q.Next)
	if _, invalid := spec.ParseAddress(string(after)); err != nil || q.Next != "" && invalid != nil {
		return Page[T]{}, &wire.Error{Code: wire.CodeInvalid, Message: "next: want the next of the previous page"}
	}
	type match struct {
		address string
		row     *T
	}
	var matches []match
	for i := range rows {
		if facts := factsOf(&rows[i]); q.matches(facts) {
			matches = append(matches, match{facts.Address, &rows[i]})
		}
	}
	page := Page[T]{Total: len(matches)}
	if q.Next != "" {
		matches = slices.DeleteFunc(matches, func(m match) bool { return compare(m.address, string(after)) <= 0 })
	}
	if q.Next != "" || q.Offset > 0 || q.Limit > 0 {
		slices.SortFunc(matches, func(a, b match) int { return compare(a.address, b.address) })
	}
	matches = matches[min(q.Offset, len(matches)):]
	if q.Limit > 0 && q.Limit < len(matches) {
		matches = matches[:q.Limit]
		page.Next = base64.RawURLEncoding.EncodeToString([]byte(matches[q.Limit-1].address))
	}
	page.Rows = make([]T, len(matches))
	for i, m := range matches {
		page.Rows[i] = *m.row
	}
	return page, nil
}

// Find returns the row with an address, or false if there is none.
func Find[T any](rows []T, address spec.Address, factsOf func(*T) Facts) (none T, ok bool) {
	for i := range rows {
		if factsOf(&rows[i]).Address == string(address) {
			return rows[i], true
		}
	}
	return none, false
}

func (q *Query) matches(f Facts) bool {
	is := func(want, have string) bool { return want == "" || want == have }
	return (q.Visible == nil || q.Visible(spec.Address(f.Address))) &&
		is(q.Name, f.Name) && is(q.Zone, f.Zone) && is(q.State, f.State) &&
		(is(q.Host, f.Host) || is(q.Host, f.HostName))
}

// compare orders addresses as text, except that a shorter number precedes a longer one: web[2] comes before web[10].
func compare(a, b string) int {
	for a != "" && b != "" {
		m, n := countDigits(a), countDigits(b)
		if m == 0 || n == 0 {
			m, n = 1, 1
		}
		if order := cmp.Or(m-n, strings.Compare(a[:m], b[:n])); order != 0 {
			return order
		}
		a, b = a[m:], b[n:]
	}
	return len(a) - len(b)
}

// countDigits returns how many digits s begins with.
func countDigits(s string) (n int) {
	for n < len(s) && '0' <= s[n] && s[n] <= '9' {
		n++
	}
	return n
}
