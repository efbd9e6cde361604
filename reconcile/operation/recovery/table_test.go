package recovery

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/operation"
)

// TestEveryCell tries every pair of end states for both kinds of migration, and checks the properties that any verdict
// must have.
func TestEveryCell(t *testing.T) {
	for _, page := range pages {
		for _, source := range ends {
			for _, dest := range ends {
				checkCell(t, page, source, dest, Judge(page.kind, page.landed, source, dest))
			}
		}
	}
	for _, source := range ends {
		for _, dest := range ends {
			if a, b := Judge(state.Cold, false, source, dest), Judge(state.Cold, true, source, dest); a != b {
				t.Errorf("cold, source %s, destination %s: %s, but %s once it has landed, which it never has",
					source, dest, a, b)
			}
		}
	}
}

// page is one of the tables.
type page struct {
	name   string
	kind   state.Kind
	landed bool
}

var pages = []page{{"live", state.Live, false}, {"landed", state.Live, true}, {"cold", state.Cold, false}}

func checkCell(t *testing.T, page page, source, dest operation.EndState, verdict operation.Verdict) {
	t.Helper()
	is := func(s operation.EndState, any ...operation.EndState) bool {
		return slices.Contains(any, s)
	}
	bad := func(why string) {
		t.Errorf("%s, source %s, destination %s: %s, but %s", page.name, source, dest, verdict, why)
	}
	acts := verdict != freeze && verdict != wait
	switch {
	case verdict == "":
		bad("the table has a hole")
	case acts && is(source, unread, strange), acts && is(dest, unread, strange):
		bad("an end is not known")
	case source == on && dest == on && verdict != freeze:
		bad("it runs twice")
	case verdict == proceed && is(dest, arriving, leaving, halted):
		bad("something is under way")
	case verdict == undo && is(dest, on):
		bad("that would stop the guest")
	case verdict == undo && source == gone:
		bad("nothing is left to go back to")
	case verdict == arrived && is(dest, gone, arriving):
		bad("it isn't there")
	case verdict == arrived && is(source, on, leaving, halted):
		bad("the source still has it")
	case verdict == resumeS && source != halted, verdict == resumeD && dest != halted:
		bad("there is nothing to resume")
	case verdict == resumeD && is(source, on, halted, leaving):
		bad("the source may run it")
	case source == gone && dest == gone && verdict != freeze:
		bad("the guest is lost")
	case page.landed && (verdict == undo || verdict == resumeS):
		bad("what the source has is of before")
	}
}

// documentation is the page that documents the tables.
const documentation = "DESIGN.md"

// TestCells compares every cell with the documented verdict.
func TestCells(t *testing.T) {
	text, err := os.ReadFile(documentation)
	if err != nil {
		t.Fatal(err)
	}
	documented := 0
	for _, page := range pages {
		rows := documentedRows(string(text), page.name)
		for _, source := range ends {
			for i, dest := range ends {
				if row := rows[string(source)]; len(row) != len(ends) {
					t.Errorf("%s, source %s, destination %s: not documented", page.name, source, dest)
				} else if got := Judge(page.kind, page.landed, source, dest); string(got) != row[i] {
					t.Errorf("%s, source %s, destination %s: %s, documented is %s",
						page.name, source, dest, got, row[i])
				} else {
					documented++
				}
			}
		}
	}
	if documented != 192 {
		t.Errorf("%d of 192 cells are as documented", documented)
	}
}

// documentedRows returns the table of a name: the verdicts at each destination, by source.
func documentedRows(text, name string) map[string][]string {
	head := "| " + name
	for _, end := range ends {
		head += " | " + string(end)
	}
	_, body, _ := strings.Cut(text, head+" |\n")
	body, _, _ = strings.Cut(body, "\n\n")
	rows := map[string][]string{}
	for line := range strings.Lines(body) {
		cells := strings.Split(strings.Trim(line, "| \n"), " | ")
		rows[cells[0]] = cells[1:]
	}
	return rows
}

// TestReasons checks the reasons given by the cells that decide where a guest runs.
func TestReasons(t *testing.T) {
	live, landed, cold := pages[0], pages[1], pages[2]
	for _, c := range []struct {
		page         page
		source, dest operation.EndState
		want         operation.Verdict
		why          string
	}{
		{live, on, gone, proceed, "it never began, or was aborted"},
		{live, on, off, proceed, "a definition was left behind"},
		{live, leaving, arriving, wait, "its job is adopted"},
		{live, leaving, unread, wait, "the source knows when it ends"},
		{live, gone, on, arrived, "it moved while nobody looked"},
		{live, gone, off, arrived, "it moved and then went off"},
		{live, off, on, arrived, "the source kept its definition"},
		{live, off, off, freeze, "it may have run at the destination before that failed"},
		{live, off, gone, undo, "it went off before it moved"},
		{live, on, on, freeze, "it seems to run twice"},
		{live, halted, gone, resumeS, "the migration died half-way"},
		{live, halted, halted, resumeS, "the source has all of its memory"},
		{live, gone, halted, resumeD, "only the destination has it"},
		{live, halted, on, wait, "the source is about to go"},
		{live, unread, on, freeze, "the source may run it too"},
		{live, on, unread, freeze, "the destination may run it too"},
		{live, gone, gone, freeze, "it is lost"},
		{landed, off, off, arrived, "it ran at the destination, which failed"},
		{landed, unread, off, freeze, "somebody may have started it at the source"},
		{landed, off, gone, freeze, "the disk that it wrote last is of no definition"},
		{landed, halted, off, freeze, "the memory of the source is of before"},
		{landed, on, off, freeze, "somebody started it at the source, with an old disk"},
		{landed, on, gone, proceed, "somebody decided for the source"},
		{cold, off, gone, proceed, "nothing happened yet"},
		{cold, off, off, proceed, "it was defined there"},
		{cold, gone, off, proceed, "the source is left, the rest is to do"},
		{cold, gone, on, proceed, "it was started there"},
		{cold, on, gone, proceed, "it is to be switched off first"},
		{cold, on, on, freeze, "it runs twice"},
		{cold, off, unread, freeze, "it can't be known"},
		{cold, leaving, arriving, freeze, "somebody migrates it live"},
	} {
		if got := Judge(c.page.kind, c.page.landed, c.source, c.dest); got != c.want {
			t.Errorf("%s, source %s, destination %s: %s, want %s: %s",
				c.page.name, c.source, c.dest, got, c.want, c.why)
		}
	}
}
