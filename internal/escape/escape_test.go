package escape

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
)

func TestWriterEscapesHoweverTextIsCut(t *testing.T) {
	text := Trust("\x1b[31m") + "größe\x1b[31m\x1b]0;x\a\r\u009b\u202e\x9b\t日本" + Trust("\x1b[m") + "\n"
	want := "\x1b[31m" + `größe\u001b[31m\u001b]0;x\u0007\u000d\u009b\u202e` + "\uFFFD\t日本\x1b[m\n"
	for size := 1; size <= len(text); size++ {
		var got strings.Builder
		w := NewWriter(&got)
		for piece := range slices.Chunk([]byte(text), size) {
			_, _ = w.Write(piece)
		}
		if got.String() != want {
			t.Fatalf("in pieces of %d: %q, want %q", size, got.String(), want)
		}
	}
}

func TestJSONKeepsItsMeaning(t *testing.T) {
	name, got := "a\x1b\x7f\\\u009b\u202e", ""
	document, _ := json.Marshal(name)
	if err := json.Unmarshal([]byte(Text(string(document))), &got); err != nil || got != name {
		t.Errorf("%q, %v", got, err)
	}
}
