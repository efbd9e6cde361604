package render

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/charmbracelet/x/ansi"

	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/internal/escape"
)

const (
	// MaxWidth is the width that tables fit on a terminal.
	MaxWidth = 120
	// proseWidth is the room that the other columns leave to a column of sentences.
	proseWidth = 24
	gap        = "  "
)

// Table is rows of cells in aligned columns, below a row of headings. It cuts no cell. Each row is one line with all
// its cells, for grep and awk, unless the table is narrow. Then the columns get room from left to right, and those that
// find none within MaxWidth continue below each row. Spare columns share what is left.
type Table struct {
	Narrow bool
	Spare  []string // headings of the columns that a narrow table may leave out, the most useful first
	Prose  bool     // the last column has sentences, which a narrow table breaks to fit
	rows   [][]Cell
}

// Table returns an empty table for these options.
func (o Options) Table() Table { return Table{Narrow: o.Terminal && !o.Wide} }

// ProseTable is Table for one whose last column has sentences.
func (o Options) ProseTable() Table { return Table{Narrow: o.Table().Narrow, Prose: true} }

// Cell is one cell and how it is decorated.
type Cell struct {
	Text  string
	Paint func(string) string
}

// Row adds a row of plain cells.
func (t *Table) Row(texts ...string) {
	cells := make([]Cell, len(texts))
	for i, s := range texts {
		cells[i].Text = s
	}
	t.Cells(cells...)
}

// Cells adds a row. Its texts are escaped here, so that they are measured as they are shown.
func (t *Table) Cells(cells ...Cell) {
	for i := range cells {
		cells[i].Text = escape.Line(cells[i].Text)
	}
	t.rows = append(t.rows, cells)
}

// String lays the table out. Columns without any text but the heading are left out. In the others, an empty cell is a
// dash, so that awk counts the same columns in each row. A missing sentence at the end needs none.
func (t *Table) String() string {
	l := t.layOut()
	var b strings.Builder
	for n, row := range t.rows {
		b.WriteString(t.line(row, l))
		if n > 0 {
			b.WriteString(t.continuation(row, l))
		}
	}
	return b.String()
}

// Write writes the table to out, and the headings of the spare columns that it leaves out to notes.
func (t *Table) Write(out, notes io.Writer) error {
	_, err := io.WriteString(out, t.String())
	if left := t.layOut().leftOut; err == nil && len(left) > 0 {
		_, err = fmt.Fprintf(notes, "\n-o wide also shows %s.\n", strings.Join(left, ", "))
	}
	return err
}

// layout says where the columns of a table are shown.
type layout struct {
	widths  []int    // 0 for a column that isn't on the first line of a row
	prose   int      // the column of sentences, or -1
	below   []int    // the columns that continue below each row
	leftOut []string // headings
}

func (t *Table) layOut() layout {
	l := layout{widths: t.widths(), prose: -1}
	if !t.Narrow || len(t.rows) == 0 {
		return l
	}
	room := MaxWidth + len(gap)
	if last := len(l.widths) - 1; t.Prose && l.widths[last] > 0 {
		l.prose = last
		room -= min(l.widths[last], proseWidth) + len(gap)
	}
	fits := func(i int) bool { // It takes the room for a column, or else takes the column off the line.
		if width := l.widths[i]; width > 0 && i != l.prose {
			if i > 0 && width+len(gap) > room {
				l.widths[i] = 0
				return false
			}
			room -= width + len(gap)
		}
		return true
	}
	for i, heading := range t.rows[0] {
		if !slices.Contains(t.Spare, heading.Text) && !fits(i) {
			l.below = append(l.below, i)
		}
	}
	for _, heading := range t.Spare {
		if !fits(slices.IndexFunc(t.rows[0], func(c Cell) bool { return c.Text == heading })) {
			l.leftOut = append(l.leftOut, heading)
		}
	}
	return l
}

// line returns the first line of a row, and the further lines of its sentence.
func (t *Table) line(row []Cell, l layout) string {
	var b strings.Builder
	start := 0
	for i, cell := range row {
		if l.widths[i] == 0 {
			continue
		}
		hasHeading := i < len(t.rows[0]) && t.rows[0][i].Text != ""
		if cell.Text == "" && hasHeading && !(t.Prose && i == len(l.widths)-1) {
			cell = Cell{Text: "-"}
		}
		if i == l.prose {
			lines := Fill(advise.Fields(cell.Text), " ", MaxWidth-start)
			cell.Text = strings.Join(lines, "\n"+strings.Repeat(" ", start))
		}
		b.WriteString(Pad(cell.painted(), l.widths[i]) + gap)
		start += l.widths[i] + len(gap)
	}
	return strings.TrimRight(b.String(), " ") + "\n"
}

// continuation returns the cells that stand below a row, each after its heading.
func (t *Table) continuation(row []Cell, l layout) string {
	const indent = "    "
	var parts []string
	for _, i := range l.below {
		if i < len(row) && row[i].Text != "" {
			words := append([]string{t.rows[0][i].Text + ":"}, advise.Fields(row[i].Text)...)
			parts = append(parts, Fill(words, " ", MaxWidth-len(indent))...)
		}
	}
	var b strings.Builder
	for _, line := range Fill(parts, gap, MaxWidth-len(indent)) {
		b.WriteString(indent + line + "\n")
	}
	return b.String()
}

func (c Cell) painted() string {
	if c.Paint == nil {
		return c.Text
	}
	return c.Paint(c.Text)
}

// Pad returns text with as many spaces after it as make it fill some columns of a terminal.
func Pad(text string, width int) string {
	return text + strings.Repeat(" ", max(width-ansi.StringWidth(text), 0))
}

// Fill joins words into lines of at most width columns. A longer word has a line of its own.
func Fill(words []string, space string, width int) (lines []string) {
	for _, word := range words {
		if n := len(lines) - 1; n >= 0 && ansi.StringWidth(lines[n]+space+word) <= width {
			lines[n] += space + word
		} else {
			lines = append(lines, word)
		}
	}
	return lines
}

func (t *Table) widths() []int {
	var widths []int
	for n, row := range t.rows {
		for i, cell := range row {
			if i == len(widths) {
				widths = append(widths, 0)
			}
			if n > 0 && cell.Text != "" {
				widths[i] = max(widths[i], ansi.StringWidth(cell.Text))
			}
		}
	}
	if len(t.rows) == 0 {
		return widths
	}
	for i, cell := range t.rows[0] {
		if widths[i] > 0 {
			widths[i] = max(widths[i], ansi.StringWidth(cell.Text))
		}
	}
	return widths
}
