package main

import (
	"os"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/internal/tooltest"
)

// sample has tests that fail only at their first run.
const sample = `package sample
import ("os"; "testing")
func first(t *testing.T) bool { return os.Mkdir(os.Getenv("RUNS")+"/"+t.Name(), 0o700) == nil }
func guests(t *testing.T) { t.Run("lab", func(t *testing.T) { t.Error("` + tooltest.HadGuests + `") }) }
func TestSkips(t *testing.T) { t.Skip("the reason") }
func TestUnit(t *testing.T) { if first(t) { t.Error("a race") } }
func TestGuests(t *testing.T) { if first(t) { guests(t) } }
func TestPanics(t *testing.T) { if first(t) { guests(t); panic("a bug") } }
func TestAlways(t *testing.T) { guests(t) }
`

func TestOnlyTestsWithGuestsAreRepeated(t *testing.T) {
	tooltest.Slow(t)
	t.Chdir(t.TempDir())
	for name, text := range map[string]string{"sample_test.go": sample, "go.mod": "module sample\n"} {
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range []struct {
		tests, says string
		passes      bool
	}{
		{"Skips", "the reason", true},
		{"Guests", "look into it", true},
		{"Guests|Unit", "a race", false},
		{"Panics", "a bug", false},
		{"Always", "once more", false},
	} {
		t.Setenv("RUNS", t.TempDir())
		var out strings.Builder
		err := run(&out, []string{"-vet=off", "-run", c.tests}, []string{"."})
		if (err == nil) != c.passes || !strings.Contains(out.String(), c.says) {
			// The sample's marker must not get this test repeated.
			t.Errorf("%+v: %v\n%s", c, err, strings.ReplaceAll(out.String(), tooltest.HadGuests, "guests"))
		}
	}
}
