// Package gitsource reads specs and modules from git repositories, and runs nothing that they contain.
//
// For a module, Parse reads its source and Checkout provides its files. Neither uses the network. A Mirror fetches the
// Branch that a fleet follows, and writes those parts of a commit's Tree that the spec uses, with their submodules.
package gitsource

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"path"
	"path/filepath"
	"strings"
	"unicode"
)

// Prefix begins the source of a module in a git repository.
const Prefix = "git::"

// ErrRemote is the error for a source that would have to be downloaded.
var ErrRemote = errors.New(`novaplan never downloads modules. Clone the repository, and write a source such as ` +
	`"git::../clone//folder?ref=v1"`)

// Source is a parsed git::REPOSITORY//FOLDER?ref=REF.
type Source struct {
	Repository string // a path
	Folder     string // inside the repository, with slashes; "." for its top
	Ref        string // a tag, branch or commit; "HEAD" if none is written
}

// Parse reads a source that begins with Prefix. The repository is a path or a file:// URL.
func Parse(text string) (Source, error) {
	text, query, _ := strings.Cut(strings.TrimPrefix(text, Prefix), "?")
	if rest, ok := strings.CutPrefix(text, "file:///"); ok {
		if text = "/" + rest; filepath.VolumeName(rest) != "" { // file:///C:/modules
			text = rest
		}
	}
	slashed := filepath.ToSlash(text) + "/"
	if !strings.HasPrefix(slashed, "./") && !strings.HasPrefix(slashed, "../") && !path.IsAbs(text) &&
		!filepath.IsAbs(text) || strings.HasPrefix(slashed, "//") {
		return Source{}, fmt.Errorf("the path of a repository begins with ./, ../ or /, and %w", ErrRemote)
	}
	repository, folder, _ := strings.Cut(text, "//")
	s := Source{Repository: repository, Folder: path.Clean(cmp.Or(folder, ".")), Ref: "HEAD"}
	if !filepath.IsLocal(s.Folder) {
		return Source{}, errors.New("the folder after // must lie inside the repository")
	}
	// A plus sign is part of a version, not a space.
	values, err := url.ParseQuery(strings.ReplaceAll(query, "+", "%2B"))
	if refs, named := values["ref"]; named && len(refs) == 1 {
		s.Ref = refs[0]
		delete(values, "ref")
	}
	if err != nil || len(values) > 0 {
		return Source{}, errors.New("only one ?ref=NAME can follow the path")
	}
	if s.Ref == "" || s.Ref[0] == '-' || strings.Contains(s.Ref, "..") || strings.ContainsFunc(s.Ref, isNotInRef) {
		return Source{}, fmt.Errorf("%q isn't the name of a tag, branch or commit", s.Ref)
	}
	return s, nil
}

func isNotInRef(r rune) bool {
	return unicode.IsSpace(r) || unicode.IsControl(r) || strings.ContainsRune(`:?*[\{`, r)
}
