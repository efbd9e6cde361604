package api

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/spec"
)

func itself(f *rowFacts) rowFacts { return *f }

func rowAddresses(rows []rowFacts) (all []string) {
	for _, row := range rows {
		all = append(all, row.Address)
	}
	return all
}

// Rows that stay are listed once and in order, although others come and go between pages, the last one seen included.
func TestPagesSurviveChanges(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	var want, got []string
	for i := 0; i < 200; i += 2 {
		want = append(want, fmt.Sprintf("instance.web[%d]", i))
	}
	for q := (listQuery{Limit: 7}); ; {
		var rows []rowFacts
		for _, i := range random.Perm(200) {
			if i%2 == 0 || random.IntN(2) == 0 {
				rows = append(rows, rowFacts{Address: fmt.Sprintf("instance.web[%d]", i)})
			}
		}
		page, err := selectRows(rows, q, itself)
		if err != nil || page.Total != len(rows) || len(page.Rows) > q.Limit {
			t.Fatalf("%d of %d rows: %v", len(page.Rows), page.Total, err)
		}
		got = append(got, rowAddresses(page.Rows)...)
		q.Next = page.Next
		if q.Next == "" {
			break
		}
	}
	got = slices.DeleteFunc(got, func(a string) bool { return !slices.Contains(want, a) })
	if !slices.Equal(got, want) {
		t.Errorf("listed %v", got)
	}
}

func TestHiddenRowsLeaveNoTrace(t *testing.T) {
	rows := []rowFacts{{Address: "instance.a"}, {Address: "instance.b"}, {Address: "instance.c"}}
	page, err := selectRows(rows,
		listQuery{Limit: 1, Visible: func(a spec.Address) bool { return a == "instance.b" }}, itself)
	if err != nil || page.Total != 1 || page.Next != "" ||
		!slices.Equal(rowAddresses(page.Rows), []string{"instance.b"}) {
		t.Errorf("%+v, %v", page, err)
	}
}

func FuzzCompare(f *testing.F) {
	f.Add("web[2]", "web[10]", "web[02]")
	f.Add("a1", "a", "a:")
	f.Fuzz(func(t *testing.T, a, b, c string) {
		if (compareNaturally(a, b) == 0) != (a == b) || (compareNaturally(a, b) < 0) != (compareNaturally(b, a) > 0) ||
			compareNaturally(a, b) < 0 && compareNaturally(b, c) < 0 && compareNaturally(a, c) >= 0 {
			t.Errorf("no total order of %s", strings.Join([]string{a, b, c}, " "))
		}
	})
}
