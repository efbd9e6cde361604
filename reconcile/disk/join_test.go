package disk

import (
	"io"
	"strings"
	"testing"
	"testing/iotest"
)

func TestJoinedPartsReadAsOne(t *testing.T) {
	texts := []string{"", "a", "", "", "bcd", "efghijk", ""}
	var parts []*io.SectionReader
	for _, text := range texts {
		parts = append(parts, io.NewSectionReader(strings.NewReader(text), 0, int64(len(text))))
	}
	if err := iotest.TestReader(join(parts), []byte(strings.Join(texts, ""))); err != nil {
		t.Error(err)
	}
}
