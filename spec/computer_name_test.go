package spec

import (
	"fmt"
	"strings"
	"testing"
)

// The names are recorded for folders' guests, but clients' servers and new fleets must get the same again.
func TestComputerName(t *testing.T) {
	for name, want := range map[string]string{
		"dc": "dc", "fifteen-letters": "fifteen-letters", "win-10.0.0.1": "win-10-0-0-1",
		"terminal-server-0": "terminal-saty-0", "terminal-server-10": "termina-saty-10",
		"terminal-server-east": "terminal-ikszuj", "2027": "2027-kmj6lp",
	} {
		if got := ComputerName(name); got != want {
			t.Errorf("%s becomes %s, want %s", name, got, want)
		}
	}
}

func TestComputerNamesDifferAndSurviveCloudbaseInit(t *testing.T) {
	seen := map[string]string{}
	for _, format := range []string{
		"terminal-server-%d", "terminal-server-east-%d", "terminal-server-key%dx", "a-b-c-d-e-f-g-h-i-%d", "%d",
		"desk-10.0.0.%d",
	} {
		for i := range 2000 {
			name := fmt.Sprintf(format, i)
			got := ComputerName(name)
			if seen[got] != "" || NameInWindows(got) != got || GuestName(got) != got ||
				strings.Trim(got, "0123456789") == "" {
				t.Fatalf("%s becomes %q, which is invalid or that of %q", name, got, seen[got])
			}
			seen[got] = name
		}
	}
}
