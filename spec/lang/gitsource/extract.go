package gitsource

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/novaplan/novaplan/internal/platform"
)

// Extraction is the part of a commit that is in Mirror.Top. Files are as git stores them, and none is executable.
type Extraction struct {
	*Tree
	mirror *Mirror
	copies map[string]bool // the folders of the submodules in use
}

// Extract replaces the content of Top with the branch's path in a fetched commit. It adds the paths that the spec is
// likely to use, as Add does, unless that fails. After an error the earlier content is still there.
func (m *Mirror) Extract(ctx context.Context, commit string, likely ...string) (*Extraction, error) {
	x := &Extraction{Tree: newTree(m.Branch, m.Clone(), commit), mirror: m, copies: map[string]bool{}}
	x.open = x.fetchSubmodule
	if err := x.takeSpec(ctx); err != nil {
		return nil, err
	}
	if x.takePaths(ctx, likely) != nil && len(likely) > 0 {
		return m.Extract(ctx, commit) // This commit may do without them.
	}
	if err := readContents(ctx, x.taken); err != nil {
		return nil, fmt.Errorf("read commit %.12s: %w", commit, err)
	}
	next := m.Top() + ".next"
	defer os.RemoveAll(next)
	if err := os.RemoveAll(next); err != nil {
		return nil, err
	}
	if err := install(next, x.taken); err != nil {
		return nil, err
	}
	if err := x.checkLinks(next); err != nil {
		return nil, err
	}
	if err := os.RemoveAll(m.Top()); err != nil {
		return nil, err
	}
	if err := platform.Rename(next, m.Top()); err != nil {
		return nil, err
	}
	m.linkFormerFolder()
	return x, nil
}

// linkFormerFolder makes formerFolder lead to Folder. On a system that allows no links, it stays as it is.
func (m *Mirror) linkFormerFolder() {
	former, next := m.formerFolder(), m.formerFolder()+".next"
	target := filepath.Join(filepath.Base(m.Top()), filepath.FromSlash(m.Path))
	if now, _ := os.Readlink(former); m.Path == "" || now == target {
		return
	}
	if os.RemoveAll(next) == nil && os.Symlink(target, next) == nil && os.RemoveAll(former) == nil {
		_ = platform.Rename(next, former) // The next extraction tries again.
	}
}

// Add writes what the commit has at some paths, which are as lang.Folder.Touched returns them. It reports whether
// anything was missing, in which case the spec has to be evaluated again.
func (x *Extraction) Add(ctx context.Context, paths []string) (wasMissing bool, _ error) {
	had := len(x.taken)
	if err := x.takePaths(ctx, paths); err != nil || len(x.taken) == had {
		return false, err
	}
	if err := readContents(ctx, x.taken[had:]); err != nil {
		return false, err
	}
	if err := writeFiles(x.mirror.Top(), x.taken[had:]); err != nil {
		return false, err
	}
	return true, x.checkLinks(x.mirror.Top())
}

func (x *Extraction) submodulesDir() string { return filepath.Join(x.mirror.Dir, "submodules") }

// Prune removes the copies of the submodules that the extraction hasn't used. What it can't remove stays for the next.
func (x *Extraction) Prune() {
	entries, _ := os.ReadDir(x.submodulesDir()) // Without submodules there is no such folder.
	for _, e := range entries {
		if dir := filepath.Join(x.submodulesDir(), e.Name()); !x.copies[dir] {
			_ = os.RemoveAll(dir)
		}
	}
}

// fetchSubmodule implements Tree.open. Each URL and commit has a copy of its own, which is fetched once.
func (x *Extraction) fetchSubmodule(ctx context.Context, remote Branch, submodule *file) (string, error) {
	id := sha256.Sum256([]byte(remote.URL() + "\n" + submodule.object))
	m := &Mirror{
		Branch: remote, Dir: filepath.Join(x.submodulesDir(), fmt.Sprintf("%x", id[:12])),
		isForeign: remote.server() != x.mirror.server(),
	}
	x.copies[m.Dir] = true
	if m.fetchedTip(ctx) == submodule.object {
		return m.Clone(), nil
	}
	if err := m.fetchPinned(ctx, submodule.object); err != nil {
		_ = os.RemoveAll(m.Dir) // The next attempt does that too.
		return "", err
	}
	return m.Clone(), nil
}

// fetchPinned fetches one commit into an empty copy. Not every server gives out a commit that is asked for by its hash,
// so it falls back on all branches and tags.
func (m *Mirror) fetchPinned(ctx context.Context, commit string) error {
	fetch := func(args ...string) error {
		if err := errors.Join(os.RemoveAll(m.Dir), platform.MkdirPrivate(m.Dir)); err != nil {
			return err
		}
		return m.fetchRefs(ctx, commit, args...)
	}
	err := fetch("--depth=1", "--", m.url, commit+":refs/pinned")
	if err != nil && ctx.Err() == nil && !errors.Is(err, errSilent) {
		err = fetch("--", m.url, "+refs/heads/*:refs/remotes/origin/*", "+refs/tags/*:refs/tags/*")
	}
	if err != nil {
		advice := "Let the user that runs novaplan read it, or correct its URL in .gitmodules"
		if m.isForeign {
			advice += ". Passwords and tokens go only to the branch's own server, so use SSH for another"
		}
		return fmt.Errorf("%s can't be fetched: %w. %s", m.URL(), err, advice)
	}
	// A crash before this leaves no ref, so that an incomplete copy is never used.
	_, _ = m.run(ctx, nil, "--git-dir", m.gitDir(), "update-ref", mirrorRef, commit) // The next line tells.
	if m.fetchedTip(ctx) != commit {
		return cmp.Or(ctx.Err(), fmt.Errorf("%s has no commit %.12s. Push it there, or pin another", m.URL(), commit))
	}
	return nil
}
