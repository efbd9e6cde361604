package api

import (
	"cmp"
	"encoding/base64"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/spec"
)

// rowFacts are the properties of a row that a listQuery can ask for. Those that a row lacks are empty.
type rowFacts struct {
	Address, Name, Host, HostName, Zone, State string
}

// listQuery selects rows. Zero fields select everything.
type listQuery struct {
	// Visible reports whether the caller may know of an address. Other rows are neither listed nor counted.
	Visible func(spec.Address) bool

	Name, Zone, State string
	Host              string // a host's name or address

	Next          string // from the previous page
	Offset, Limit int
}

// listPage is the part of a list that a listQuery selects.
type listPage[T any] struct {
	Rows  []T    // never nil
	Total int    // matches on all pages
	Next  string // empty on the last page
}

// selectRows returns the rows that match q. A whole list keeps its order. Pages are in the order of
// addresses and continue after an address, so a row that exists throughout appears exactly once, whatever else changes.
func selectRows[T any](rows []T, q listQuery, factsOf func(*T) rowFacts) (listPage[T], error) {
	after, err := base64.RawURLEncoding.DecodeString(q.Next)
	if _, invalid := spec.ParseAddress(string(after)); err != nil || q.Next != "" && invalid != nil {
		return listPage[T]{}, &wire.Error{Code: wire.CodeInvalid,
			Message: "next: want the cursor from the previous page"}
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
	page := listPage[T]{Total: len(matches)}
	if q.Next != "" {
		matches = slices.DeleteFunc(matches, func(m match) bool {
			return compareNaturally(m.address, string(after)) <= 0
		})
	}
	if q.Next != "" || q.Offset > 0 || q.Limit > 0 {
		slices.SortFunc(matches, func(a, b match) int { return compareNaturally(a.address, b.address) })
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

// findRow returns the row with an address, or false if there is none.
func findRow[T any](rows []T, address spec.Address, factsOf func(*T) rowFacts) (none T, ok bool) {
	for i := range rows {
		if factsOf(&rows[i]).Address == string(address) {
			return rows[i], true
		}
	}
	return none, false
}

func (q *listQuery) matches(f rowFacts) bool {
	is := func(want, have string) bool { return want == "" || want == have }
	return (q.Visible == nil || q.Visible(spec.Address(f.Address))) &&
		is(q.Name, f.Name) && is(q.Zone, f.Zone) && is(q.State, f.State) &&
		(is(q.Host, f.Host) || is(q.Host, f.HostName))
}

// compareNaturally orders addresses as text, except that a shorter number precedes a longer one: web[2] comes before
// web[10].
func compareNaturally(a, b string) int {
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
