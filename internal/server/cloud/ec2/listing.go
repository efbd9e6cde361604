package ec2

import (
	"cmp"
	"context"
	"encoding/base64"
	"slices"
	"strings"
)

const (
	maxPage         = 1000
	maxFilterValues = 200 // in all filters of a request, as in EC2
	maxFilterValue  = 255
	rowBytes        = 8 << 10 // the memory budget for describing one resource
)

// listing describes the resources of one Describe action.
type listing struct {
	kind       kind
	set        string // the element that has the items
	ids, names string // the parameters that select some; either may be empty
	// filters has the path in an item for each name of a filter. Filters of tags need no entry.
	filters map[string]string
}

// row is a resource that is described only if it is needed.
type row struct {
	id, name string
	order    string // by default the id
	// describe is nil for one that exists but is left out.
	describe func() fields
}

func (r row) key() string { return cmp.Or(r.order, r.id, r.name) }

// rowOf returns a row that is described already.
func rowOf(id, name string, f fields) row {
	return row{id: id, name: name, describe: func() fields { return f }}
}

// answer is page for an action whose answer has nothing else.
func (r *request) answer(ctx context.Context, l listing, rows []row) (fields, error) {
	items, next, err := r.page(ctx, l, rows)
	return fields{l.set, items, "nextToken", next}, err
}

// page returns the rows that the request selects by ids, names, filters and paging, and the token of the next page.
// The token holds the key of the last row, so that paging goes on correctly when rows come and go.
func (r *request) page(ctx context.Context, l listing, rows []row) (items []fields, next string, err error) {
	filters, err := parseFilters(r.params, l.filters)
	if err != nil {
		return nil, "", err
	}
	if rows, err = r.selected(l, rows); err != nil {
		return nil, "", err
	}
	size, after, err := r.paging(l, len(rows))
	if err != nil {
		return nil, "", err
	}
	if err := r.exchange.Reserve(ctx, int64(min(size, len(rows)))*rowBytes); err != nil {
		return nil, "", err
	}
	slices.SortFunc(rows, func(a, b row) int { return cmp.Compare(a.key(), b.key()) })
	for _, row := range rows {
		if err := ctx.Err(); err != nil {
			return nil, "", err
		}
		if row.key() <= after || row.describe == nil {
			continue
		}
		if item := row.describe(); filters.match(item) {
			if len(items) == size {
				return items, base64.RawURLEncoding.EncodeToString([]byte(l.set + " " + after)), nil
			}
			items, after = append(items, item), row.key()
		}
	}
	return items, "", nil
}

// paging returns the size of the page, and the key after which it begins.
func (r *request) paging(l listing, all int) (size int, after string, err error) {
	if token := r.get("NextToken"); token != "" {
		text, err := base64.RawURLEncoding.DecodeString(token)
		var ok bool
		if after, ok = strings.CutPrefix(string(text), l.set+" "); err != nil || !ok {
			return 0, "", fail("InvalidPaginationToken", "The token for the next page is not valid.")
		}
	}
	switch size = r.count("MaxResults"); {
	case !r.has("MaxResults"):
		return all, after, nil
	case size == 0:
		return 0, "", invalidValue("MaxResults", "0", "Expected 1 or more.")
	case l.kind == instances && len(r.list(l.ids)) > 0:
		return 0, "", fail("InvalidParameterCombination", "The parameter %s cannot be used with MaxResults.", l.ids)
	}
	return min(size, maxPage), after, nil
}

// selected returns the rows that the request names, or all if it names none. Each must exist.
func (r *request) selected(l listing, rows []row) ([]row, error) {
	ids, names := r.list(l.ids), r.list(l.names)
	if len(ids)+len(names) == 0 {
		return rows, nil
	}
	rows = slices.DeleteFunc(rows, func(one row) bool {
		return !slices.Contains(ids, one.id) && !slices.Contains(names, one.name)
	})
	for _, id := range ids {
		if !slices.ContainsFunc(rows, func(one row) bool { return one.id == id }) {
			return nil, l.kind.missing(id)
		}
	}
	for _, name := range names {
		if !slices.ContainsFunc(rows, func(one row) bool { return one.name == name }) {
			return nil, l.kind.missingName(name)
		}
	}
	return rows, nil
}
