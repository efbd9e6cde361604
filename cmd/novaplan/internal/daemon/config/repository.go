package config

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/hashicorp/hcl/v2"
	"github.com/zclconf/go-cty/cty"

	"github.com/novaplan/novaplan/cmd/novaplan/internal/pushhook"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/render"
	"github.com/novaplan/novaplan/spec/lang/gitsource"
)

// The time between two fetches of a followed branch.
const (
	DefaultFetchInterval = time.Minute
	MinFetchInterval     = time.Second
)

// Repository is the content of the repository block, or of the flags of novaplan watch that stand for it.
type Repository struct {
	gitsource.Branch
	Interval   time.Duration
	HookSecret pushhook.Secret // nil without a push hook
	// Signers is the content of allowed_signers if that came with a Block, in which case AllowedSigners is empty.
	Signers *[]byte
}

// FindKeys returns the absolute path of a file or folder with keys, which must exist. It may be closed to this user,
// who need not be the server's.
func FindKeys(path string) (string, error) {
	if _, err := os.Stat(path); err != nil && !errors.Is(err, fs.ErrPermission) {
		return "", fmt.Errorf("%q: %s", path, render.WithoutPath(err))
	}
	return filepath.Abs(path)
}

func (r *reader) readRepository(block *hcl.Block) {
	repo := &Repository{Branch: gitsource.Branch{Name: gitsource.DefaultBranch}, Interval: DefaultFetchInterval}
	r.c.Repository = repo
	setKeys := func(field *string) func(*reader, cty.Value) error {
		return func(r *reader, v cty.Value) (err error) {
			switch content, isContent := decodeContent(v.AsString()); {
			case !r.isPortable:
				*field, err = FindKeys(r.resolvePath(v.AsString()))
			case isContent && field == &repo.AllowedSigners:
				repo.Signers = &content
			default:
				*field = v.AsString() // If this member lacks it, git accepts no signature.
			}
			return err
		}
	}
	setURL := func(text string) error { return repo.SetURL(text, r.dir) }
	attributes := []attribute{
		{"url", cty.String, func(_ *reader, v cty.Value) error { return setURL(v.AsString()) }},
		{"url_file", cty.String, setFromFile(setURL)},
		{"branch", cty.String, func(_ *reader, v cty.Value) error { return repo.SetName(v.AsString()) }},
		{"path", cty.String, func(_ *reader, v cty.Value) error { return repo.SetPath(v.AsString()) }},
		{"interval", cty.String, setDuration(MinFetchInterval, func(*Config) *time.Duration { return &repo.Interval })},
		{"allowed_signers", cty.String, setKeys(&repo.AllowedSigners)},
		{"gpg_home", cty.String, setKeys(&repo.GPGHome)},
		{"hook_secret_file", cty.String, setFromFile(func(text string) (err error) {
			repo.HookSecret, err = pushhook.ParseSecret(text)
			return err
		})},
	}
	has := r.readBody(block.Body, schemaOf(attributes), attributes).Attributes
	if (has["url"] == nil) == (has["url_file"] == nil) {
		r.errorf(block.DefRange, "Not one URL", "repository wants either url or, if the URL has a password, url_file.")
	}
	if r.c.SpecDir != "" {
		r.errorf(block.DefRange, "Two sources of the spec",
			"A server follows either a repository or spec_dir. Remove one of them.")
	}
}
