package disk

import (
	"errors"
	"strings"
	"testing"
)

func TestInspectISO(t *testing.T) {
	system := strings.Repeat("\x00", 16*2048)
	for content, valid := range map[string]bool{
		system + "\x01CD001": true, system + "\x00BEA01": true, system + "\x01CD002": false, "<html>": false, "": false,
	} {
		_, err := Inspect(strings.NewReader(content), int64(len(content)), "iso")
		if valid != (err == nil) || !valid && !errors.Is(err, ErrFormat) {
			t.Errorf("%q: %v", strings.TrimPrefix(content, system), err)
		}
	}
}
