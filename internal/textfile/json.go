package textfile

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"
)

// LocateJSON adds the line and the column to an error that package json has returned for text, if it has a place.
func LocateJSON(text string, err error) error {
	var offset int64
	if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
		offset = syntax.Offset
	} else if wrong, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		offset = wrong.Offset
	} else {
		return err
	}
	// The offset is that after the wrong byte. A text that ends too early is wrong at its last byte that isn't blank.
	before := text[:max(0, min(int(offset), len(strings.TrimRight(text, " \t\r\n")))-1)]
	column := utf8.RuneCountInString(before[strings.LastIndexByte(before, '\n')+1:]) + 1
	return fmt.Errorf("line %d, column %d: %w", strings.Count(before, "\n")+1, column, err)
}

// CheckJSON returns the first mistake in the syntax of a JSON text with its place, or nil.
func CheckJSON(text string) error {
	return LocateJSON(text, json.Unmarshal([]byte(text), new(json.RawMessage)))
}
