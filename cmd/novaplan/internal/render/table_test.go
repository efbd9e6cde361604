package render

import (
	"strings"
	"testing"
)

func TestTableFits(t *testing.T) {
	long, sentence := strings.Repeat("x", 60), strings.TrimSpace(strings.Repeat("word ", 14))
	pad := func(text string) string { return text + strings.Repeat(" ", 62-len(text)) }
	for name, c := range map[string]struct {
		table      Table
		last       string
		want, note string
	}{
		"short": {Table{Narrow: true, Spare: []string{"C"}}, "c", pad("A") + "B  C\n" + long + "  b  c\n", ""},
		"pipe":  {Table{Spare: []string{"C"}}, long, pad("A") + "B  C\n" + long + "  b  " + long + "\n", ""},
		"below": {Table{Narrow: true}, long, pad("A") + "B\n" + long + "  b\n    C: " + long + "\n", ""},
		"spare": {Table{Narrow: true, Spare: []string{"B", "C"}}, long, pad("A") + "B\n" + long + "  b\n",
			"\n-o wide also shows C.\n"},
		"sentence in a pipe": {Table{Prose: true}, sentence, pad("A") + "B  C\n" + long + "  b  " + sentence + "\n", ""},
		"sentence on a terminal": {Table{Narrow: true, Prose: true}, sentence,
			pad("A") + "B  C\n" + long + "  b  " + sentence[:54] + "\n" + pad("") + "   word word word\n", ""},
	} {
		c.table.Row("A", "B", "C")
		c.table.Row(long, "b", c.last)
		var out, notes strings.Builder
		if err := c.table.Write(&out, &notes); err != nil || out.String() != c.want || notes.String() != c.note {
			t.Errorf("%s: got\n%s%s(%v), want\n%s%s", name, &out, &notes, err, c.want, c.note)
		}
	}
}

func TestWideCharactersKeepTheColumns(t *testing.T) {
	var table Table
	table.Row("NAME", "HOST")
	table.Row("日本語", "a")
	table.Row("e\u0301", "b") // a letter with a combining accent
	table.Row("plain", "c")
	if got, want := table.String(), "NAME    HOST\n日本語  a\ne\u0301       b\nplain   c\n"; got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}

func TestEmptyCellsKeepTheColumns(t *testing.T) {
	table := Table{Prose: true}
	table.Row("A", "B", "C", "NOTE")
	table.Row("a", "", "c", "")
	table.Row("a", "b", "", "late")
	if got, want := table.String(), "A  B  C  NOTE\na  -  c\na  b  -  late\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
