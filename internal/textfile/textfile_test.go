package textfile

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/novaplan/novaplan/internal/test/tooltest/property"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

const plain = "host \"a\" {\n  # Grüße, 一二三, 😀\n}\n"

func TestDecode(t *testing.T) {
	for name, form := range map[string]Form{
		"plain":                    {LineEnd: "\n"},
		"Notepad, UTF-8 with mark": {Mark: true, LineEnd: "\r\n"},
		"PowerShell's >":           {Encoding: UTF16LE, Mark: true, LineEnd: "\r\n"},
		"Notepad, big endian":      {Encoding: UTF16BE, Mark: true, LineEnd: "\r\n"},
		"an old Mac":               {LineEnd: "\r"},
	} {
		t.Run(name, func(t *testing.T) {
			saved := form.Encode([]byte(plain))
			text, got, err := Decode(saved)
			if err != nil || string(text) != plain || got != form {
				t.Errorf("got %q, saved as %+v, %v; want it as %+v", text, got, err, form)
			}
		})
	}
}

func TestLineEnds(t *testing.T) {
	for src, want := range map[string]string{
		"":                 "",
		"a":                "a",
		"a\r\nb":           "a\nb",
		"a\r\r\nb\r\r\n":   "a\nb\n", // converted to CRLF twice
		"a\r\nb\nc\r\n":    "a\nb\nc\n",
		"a\rb\r":           "a\nb\n",
		"10%\r20%\rdone\n": "10%\r20%\rdone\n", // a \r within a line is intentional
	} {
		if got, _, err := Decode([]byte(src)); err != nil || string(got) != want {
			t.Errorf("%q: got %q, %v; want %q", src, got, err, want)
		}
	}
}

func TestOtherEncodings(t *testing.T) {
	for src, line := range map[string]int{
		"a\nb\nname = \"M\xfcller\"\n":        3,
		"a\r\nhost;caf\xe9;\r\n":              2,
		"\ufeffa\rb\x81\r":                    2,
		"a\nb\x00":                            2,
		"\x89PNG\r\n\x1a\n\x00\x00\x00\rIHDR": 1,
		"a\x00\n\x00":                         1, // UTF-16 without a mark
		"\xff\xfea\x00\n\x00b":                2, // UTF-16 that is cut off
		"\xff\xfea\x00\x00\xd8b\x00":          1, // half of a surrogate pair
		"\xff\xfe\x00\x00a\x00\x00\x00":       1, // UTF-32
	} {
		got, _, err := Decode([]byte(src))
		if e, ok := errors.AsType[*Error](err); !ok || e.Line != line {
			t.Errorf("%q: got %q, %v; want an error in line %d", src, got, err, line)
		}
	}
}

func TestRead(t *testing.T) {
	path := filepath.Join(t.TempDir(), "ca.pem")
	if err := os.WriteFile(path, []byte("\ufeffa\r\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if text, err := Read(path); err != nil || string(text) != "a\n" {
		t.Errorf("got %q, %v", text, err)
	}
	if err := os.WriteFile(path, []byte("\xfc"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := Read(path); err == nil || !strings.Contains(err.Error(), path+": line 1: ") {
		t.Errorf("got %v", err)
	}
}

func TestValue(t *testing.T) {
	for s, want := range map[string]string{"small\r": "small", "#!/bin/sh\r\necho\r\n": "#!/bin/sh\necho\n", "a": "a"} {
		if got, err := Value(s); err != nil || got != want {
			t.Errorf("%q: got %q, %v; want %q", s, got, err, want)
		}
	}
}

// Any text reads back unchanged, however it was saved.
func TestRoundTrip(t *testing.T) {
	tier.Of(t, tier.Quick, tier.All)
	property.Check(t, func(t *rapid.T) {
		form := Form{Mark: true, Encoding: rapid.SampledFrom([]Encoding{UTF8, UTF16LE, UTF16BE}).Draw(t, "encoding"),
			LineEnd: rapid.SampledFrom([]string{"\n", "\r\n", "\r"}).Draw(t, "line end")}
		text := strings.NewReplacer("\r", "", "\x00", "", "\ufffd", "").Replace(rapid.String().Draw(t, "text"))
		if got, _, err := Decode(form.Encode([]byte(text))); err != nil || string(got) != text {
			t.Fatalf("%+v: %q became %q, %v", form, text, got, err)
		}
	})
}
