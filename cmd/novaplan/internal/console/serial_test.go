package console

import (
	"bytes"
	"io"
	"net"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
)

// TestListenSaysThatNothingCame: the user can distinguish a silent guest from a broken console.
func TestListenSaysThatNothingCame(t *testing.T) {
	for _, tt := range []struct{ name, said, note string }{
		{"silent", "", "instance.web printed nothing on its serial port within 4s"},
		{"speaking", "login: ", ""},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ours, guest := net.Pipe()
				var out, notes bytes.Buffer
				c := &cli.Context{Out: &out, Err: &notes}
				go func() { _, _ = guest.Write([]byte(tt.said)) }()
				if err := PrintOutput(t.Context(), c, "instance.web", ours, 4*time.Second); err != nil {
					t.Fatal(err)
				}
				guest.Close()
				if out.String() != tt.said {
					t.Errorf("printed %q, want %q", out.String(), tt.said)
				}
				if tt.note == "" && notes.Len() > 0 || !strings.Contains(notes.String(), tt.note) {
					t.Errorf("said %q, want %q", notes.String(), tt.note)
				}
			})
		})
	}
}

func TestCopyOutputReturnsTheFailure(t *testing.T) {
	for end, want := range map[string]string{
		"login: ":                               "",
		"\r\nnovaplan: connection lost\r\n":     "connection lost",
		"\r\nnovaplan: command not found\r\n$ ": "",
	} {
		said := strings.Repeat("x", 2*tailSize) + end
		var out bytes.Buffer
		got := ""
		if _, err := copyOutput(&out, iotest.OneByteReader(strings.NewReader(said))); err != nil {
			got = err.Error()
		}
		if got != want || out.String() != said {
			t.Errorf("%q: error %q after %d bytes, want %q after %d", end, got, out.Len(), want, len(said))
		}
	}
}

func TestEscapesOfTheConsole(t *testing.T) {
	for typed, want := range map[string]struct {
		sent string
		left bool
	}{
		"ls\r":          {"ls\r", false},
		"a\x1db":        {"a", true},
		"~.":            {"", true},
		"x~.":           {"x~.", false},
		"x\r~.":         {"x\r", true},
		"~~.":           {"~.", false},
		"~a":            {"~a", false},
		"\r\n~\r\n~.no": {"\r\n~\r\n", true},
	} {
		e := escapeFilter{lineStart: true}
		var sent strings.Builder
		left := false
		for _, ch := range []byte(typed) { // one key at a time
			out, gone := e.filter([]byte{ch})
			sent.Write(out)
			if left = gone; left {
				break
			}
		}
		if sent.String() != want.sent || left != want.left {
			t.Errorf("typed %q: sent %q, left %v; want %q, %v", typed, sent.String(), left, want.sent, want.left)
		}
	}
}

// lingeringPort still delivers the other side's answer to Close, as a TLS connection can.
type lingeringPort struct {
	io.Reader
	io.Writer
	answer *io.PipeWriter
}

func (p lingeringPort) Close() error {
	_, _ = io.WriteString(p.answer, "\r\nnovaplan: context canceled\r\n")
	return p.answer.Close()
}

func TestEndOfListeningIsNoFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, w := io.Pipe()
		c := &cli.Context{Out: io.Discard, Err: io.Discard}
		if err := PrintOutput(t.Context(), c, "instance.web", lingeringPort{r, io.Discard, w},
			time.Second); err != nil {
			t.Fatal(err)
		}
	})
}
