package gitsource

import (
	"context"
	"fmt"
	"path"
	"path/filepath"

	"github.com/novaplan/novaplan/internal/textfile"
)

// Preview tells what a Mirror would make of the commit that is checked out in a folder. It applies the same rules, but
// finds submodules in the checkout, and fetches and writes nothing.
type Preview struct {
	*Tree
	top string
}

// Preview returns the preview of the checkout whose top is in a folder. A TreeError means that the commit is refused.
func (b Branch) Preview(ctx context.Context, top, commit string) (*Preview, error) {
	p := &Preview{Tree: newTree(b, top, commit), top: top}
	p.open = func(_ context.Context, _ Branch, submodule *file) (string, error) {
		return filepath.Join(top, filepath.FromSlash(submodule.path)), nil
	}
	if err := p.takeSpec(ctx); err != nil {
		return nil, err
	}
	return p, p.checkLinks(top)
}

// FindLacks returns a clause for each of some paths, as for Extraction.Add, that a follower wouldn't get as it is in
// the checkout. A TreeError means that a spec which uses the paths is refused.
func (p *Preview) FindLacks(ctx context.Context, paths []string) (map[string]string, error) {
	if err := p.takePaths(ctx, paths); err != nil {
		return nil, err
	}
	lacks := map[string]string{}
	var found []*file
	for _, name := range paths {
		n := p.nodes[name]
		for above := name; n == nil; n = p.nodes[above] {
			above = path.Dir(above)
		}
		if n.path == name {
			found = append(found, n.file)
		} else if n.mode != modeLink {
			lacks[name] = "isn't committed"
		}
	}
	if err := readContents(ctx, found); err != nil {
		return nil, fmt.Errorf("read commit %.12s: %w", p.nodes["."].object, err)
	}
	for _, f := range found {
		if f.mode != modeLink && textfile.FindPlaceholder(f.content) != "" {
			lacks[f.path] = "is in git only as what Git LFS, git-annex or git-crypt leaves in its place"
		}
	}
	return lacks, nil
}
