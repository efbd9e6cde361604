package backup

import (
	"fmt"
	"strings"
	"testing"
)

func TestUploadLine(t *testing.T) {
	// A place is "tenant/guest", with "!" if it was asked for and "." if it only prunes. "-n" makes the n-th leave.
	// Each gets a letter: T once it has had its turn, S if it was superseded, and w while it waits.
	for name, c := range map[string]struct{ script, want string }{
		"the fleet's limit":            {"/a /b /c /d /e /f -0", "TTTTTw"},
		"pruning needs no room":        {"/a /b /c /d /e.", "TTTTT"},
		"one turn for a guest":         {"/a /a. /b", "TwT"},
		"the newest waits alone":       {"/a /a /a /a", "TSSw"},
		"it inherits the place":        {"/a /b /c /d /e /f /e -0", "TTTTSwT"},
		"a command keeps its place":    {"/a /a! /a /a -0", "TTSw"},
		"but not against another":      {"/a /a! /a!", "TSw"},
		"a tenant gets half":           {"x/a x/b x/c y/d", "TTwT"},
		"tenants leave the host stack": {"x/a x/b y/c z/d /e", "TTTwT"},
	} {
		var line UploadLine
		var places []*UploadPlace
		for n, word := range strings.Fields(c.script) {
			if word[0] == '-' {
				line.Leave(places[word[1]-'0'], 4)
				continue
			}
			tenant, guest, _ := strings.Cut(word, "/")
			places = append(places, &UploadPlace{
				Operation: fmt.Sprintf("%d-1", n), Guest: guest[:1], Tenant: tenant, Answer: make(chan error, 1),
				Asked: strings.Contains(guest, "!"), Uploads: !strings.Contains(guest, "."),
			})
			line.Join(places[len(places)-1], 4)
		}
		got := ""
		for _, p := range places {
			switch {
			case len(p.Answer) == 0:
				got += "w"
			case <-p.Answer == nil:
				got += "T"
			default:
				got += "S"
			}
		}
		if got != c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
	}
}
