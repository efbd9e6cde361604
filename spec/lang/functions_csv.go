package lang

import (
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"unicode"

	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/function"
)

// csvDecodeFunc is Terraform's csvdecode, extended to the unambiguous dialects of spreadsheets: semicolons or tabs as
// separators, a "sep=" line, spaces around column names, and blank rows.
var csvDecodeFunc = function.New(&function.Spec{
	Params: []function.Parameter{{Name: "str", Type: cty.String}},
	Type: func(args []cty.Value) (cty.Type, error) {
		if !args[0].IsKnown() {
			return cty.DynamicPseudoType, nil
		}
		table, err := parseCSV(args[0].AsString())
		if err != nil {
			return cty.NilType, function.NewArgError(0, err)
		}
		return cty.List(table.rowType()), nil
	},
	Impl: func(args []cty.Value, typ cty.Type) (cty.Value, error) {
		table, err := parseCSV(args[0].AsString())
		if err != nil {
			return cty.NilVal, function.NewArgError(0, err)
		}
		return table.listValue(), nil
	},
})

// csvTable is a table whose rows are all as long as its header.
type csvTable struct {
	header []string
	line   int // line number of the header
	rows   [][]string
}

func (t *csvTable) rowType() cty.Type {
	attrs := make(map[string]cty.Type, len(t.header))
	for _, name := range t.header {
		attrs[name] = cty.String
	}
	return cty.Object(attrs)
}

func (t *csvTable) listValue() cty.Value {
	if len(t.rows) == 0 {
		return cty.ListValEmpty(t.rowType())
	}
	rows := make([]cty.Value, len(t.rows))
	for i, row := range t.rows {
		attrs := make(map[string]cty.Value, len(row))
		for j, cell := range row {
			attrs[t.header[j]] = cty.StringVal(cell)
		}
		rows[i] = cty.ObjectVal(attrs)
	}
	return cty.ListVal(rows)
}

func parseCSV(text string) (*csvTable, error) {
	text, separator := detectSeparator(text)
	reader := csv.NewReader(strings.NewReader(text))
	reader.Comma, reader.FieldsPerRecord = separator, -1
	table := &csvTable{}
	for {
		row, err := reader.Read()
		switch {
		case err == io.EOF && table.header == nil:
			return nil, errors.New("there is no line with the names of the columns")
		case err == io.EOF:
			return table, table.normalizeColumns()
		case err != nil:
			return nil, err
		case isBlankRow(row) && (table.header != nil || len(row) == 1):
			continue // Spreadsheets leave blank rows.
		}
		line, _ := reader.FieldPos(0)
		switch {
		case table.header == nil:
			table.header, table.line = columnNames(row), line
		case len(row) != len(table.header):
			return nil, fmt.Errorf("line %d has another number of columns than the header, which has %s. "+
				"The first line must be the names of the columns, without a title above or a sum below",
				line, joinAnd(table.header))
		default:
			table.rows = append(table.rows, row)
		}
	}
}

func isBlankRow(row []string) bool {
	return !slices.ContainsFunc(row, func(cell string) bool { return strings.TrimSpace(cell) != "" })
}

// columnNames trims the spaces around column names, which would make the names unusable as attributes.
func columnNames(row []string) []string {
	names := make([]string, len(row))
	for i, cell := range row {
		names[i] = strings.TrimFunc(cell, func(r rune) bool { return unicode.IsSpace(r) || unicode.Is(unicode.Cf, r) })
	}
	return names
}

// normalizeColumns drops the empty columns caused by trailing separators, and checks that the remaining names are
// unique.
func (t *csvTable) normalizeColumns() error {
	last := len(t.header) - 1
	for last > 0 && t.header[last] == "" && !slices.ContainsFunc(t.rows, func(row []string) bool {
		return strings.TrimSpace(row[last]) != ""
	}) {
		last--
	}
	t.header = t.header[:last+1]
	for i := range t.rows {
		t.rows[i] = t.rows[i][:last+1]
	}
	for i, name := range t.header {
		switch {
		case !slices.Contains(t.header[:i], name):
		case name == "":
			return fmt.Errorf("line %d must be the names of the columns, and several have none: is it a title?", t.line)
		default:
			return fmt.Errorf("line %d names two columns %q", t.line, name)
		}
	}
	return nil
}

// detectSeparator returns the text without Excel's "sep=" line, and the column separator. Without such a line the
// separator is a comma, unless the header has no comma but a semicolon or a tab.
func detectSeparator(text string) (string, rune) {
	first, rest, _ := strings.Cut(strings.TrimLeft(text, "\r\n"), "\n")
	first = strings.TrimRight(first, "\r")
	if given, ok := strings.CutPrefix(strings.Trim(first, `"`), "sep="); ok && len(given) == 1 &&
		strings.ContainsAny(given, ",;\t|") {
		return rest, rune(given[0])
	}
	for _, separator := range ";\t" {
		if !strings.Contains(first, ",") && strings.ContainsRune(first, separator) {
			return text, separator
		}
	}
	return text, ','
}
