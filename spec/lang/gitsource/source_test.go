package gitsource

import (
	"errors"
	"path/filepath"
	"strings"
	"testing"
)

func TestParse(t *testing.T) {
	for text, want := range map[string]Source{
		"git::../repo//a/b?ref=v1+2":  {"../repo", "a/b", "v1+2"},
		"git::./repo":                 {"./repo", ".", "HEAD"},
		"git::file:///srv/r.git//a/.": {"/srv/r.git", "a", "HEAD"},
	} {
		if got, err := Parse(text); err != nil || got != want {
			t.Errorf("%s: %+v, %v", text, got, err)
		}
	}
	for _, text := range []string{"git::https://example.org/r", "git::git@example.org:r", "git::file://host/r"} {
		if _, err := Parse(text); !errors.Is(err, ErrRemote) {
			t.Errorf("%s: %v", text, err)
		}
	}
	for _, text := range []string{"git::./r//../x", "git::./r?ref=-x", "git::./r?ref=", "git::./r?depth=1"} {
		if got, err := Parse(text); err == nil {
			t.Errorf("%s: %+v", text, got)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add("git::../repo//a/b?ref=v1")
	f.Fuzz(func(t *testing.T, text string) {
		s, err := Parse(text)
		if err == nil && (!filepath.IsLocal(s.Folder) || s.Repository == "" || strings.HasPrefix(s.Ref, "-")) {
			t.Errorf("%q is %+v", text, s)
		}
	})
}
