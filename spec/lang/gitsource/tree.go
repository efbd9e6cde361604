package gitsource

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
)

// TreeError means that the files of a commit are unusable, however often they are extracted.
type TreeError string

// Error returns the reason.
func (e TreeError) Error() string { return string(e) }

// Tree is a commit with its submodules, of which only a part is taken: all below the branch's path, and the entries of
// the other folders that a spec uses. So the rest of a large repository is never read, and a submodule is fetched only
// once a path leads into it.
type Tree struct {
	branch Branch
	// open returns the folder of a repository with the commit that a submodule is pinned to.
	open     func(ctx context.Context, remote Branch, submodule *file) (string, error)
	isTenant bool

	nodes map[string]*node // by path; "." is the top
	taken []*file
}

// node is an entry of a Tree.
type node struct {
	*file
	in       *module // where it is stored; for a submodule that was opened, that submodule
	children []*node
	isListed bool
	isTaken  bool
}

func newTree(b Branch, repository, commit string) *Tree {
	top := &node{
		file: &file{path: ".", mode: modeFolder, object: commit},
		in:   &module{remote: b, repository: repository, commit: commit, path: "."},
	}
	return &Tree{branch: b, nodes: map[string]*node{".": top}}
}

// takeSpec takes all that is below the branch's path, except the content of submodules.
func (t *Tree) takeSpec(ctx context.Context) error {
	name := path.Clean(t.branch.Path)
	folder := t.nodes["."]
	var err error
	if name != "." {
		if _, err = t.descend(ctx, path.Dir(name)); err != nil {
			return err
		}
		folder = t.nodes[name]
	}
	if folder == nil || !folder.isFolder() {
		return TreeError(fmt.Sprintf("commit %.12s has no folder %s", t.nodes["."].object, name))
	}
	if err := t.list(ctx, folder, "-r", "-t"); err != nil {
		return err
	}
	for todo := []*node{folder}; len(todo) > 0; todo = todo[1:] {
		t.take(todo[0])
		todo = append(todo, todo[0].children...)
	}
	return t.checkTaken()
}

// takePaths takes the entries of the deepest folder on each path. They include a link at which the path ends for now.
func (t *Tree) takePaths(ctx context.Context, paths []string) error {
	for _, name := range paths {
		if err := t.checkTenant(name); err != nil {
			return err
		}
	}
	done := map[*node]bool{}
	for _, name := range paths {
		folder, err := t.descend(ctx, name)
		if err != nil {
			return err
		}
		// A tenant that writes a .gitmodules could name the branch's own repository in it.
		if in := folder.in; t.isTenant && in.parent != nil && isAtOrBelow(in.parent.path, t.branch.Path) {
			return TreeError(fmt.Sprintf("submodule %q is nested in another, which a stack that is confined to %s/ "+
				"can't do. Add it to the branch's own repository", in.path, t.branch.Path))
		}
		if !done[folder] {
			done[folder] = true
			t.take(folder)
			t.take(folder.children...)
		}
	}
	return t.checkTaken()
}

// Confine makes the tree that of a tenant. If the branch has a path, the rest of the commit is then out of bounds: it
// belongs to other teams, and its secrets could be read through a guest.
func (t *Tree) Confine() { t.isTenant = t.branch.Path != "" }

func (t *Tree) checkTenant(name string) error {
	if t.isTenant && !isAtOrBelow(name, t.branch.Path) {
		return TreeError(fmt.Sprintf("the spec uses %q, but a stack without hosts is confined to the path that is "+
			"followed for it, %s/. Put a copy there, or add it there as a submodule", name, t.branch.Path))
	}
	return nil
}

func isAtOrBelow(name, folder string) bool { return strings.HasPrefix(name+"/", folder+"/") }

func (t *Tree) take(nodes ...*node) {
	for _, n := range nodes {
		if !n.isTaken {
			n.isTaken, t.taken = true, append(t.taken, n.file)
		}
	}
}

// descend lists the folders on a path, and returns the deepest.
func (t *Tree) descend(ctx context.Context, name string) (*node, error) {
	folder := t.nodes["."]
	for part := range strings.SplitSeq(name, "/") {
		if err := t.list(ctx, folder); err != nil {
			return nil, err
		}
		next := t.nodes[path.Join(folder.path, part)]
		if next == nil || !next.isFolder() {
			break
		}
		folder = next
	}
	return folder, t.list(ctx, folder)
}

// list reads the entries of a folder or submodule once. With flags for git ls-tree, it reads those of its subfolders.
func (t *Tree) list(ctx context.Context, folder *node, flags ...string) error {
	if folder.isListed {
		return nil
	}
	if folder.mode == modeSubmodule {
		opened, err := t.openSubmodule(ctx, folder)
		if err != nil {
			return fmt.Errorf("submodule %q: %w", folder.path, err)
		}
		folder.in = opened
	}
	files, err := listTree(ctx, folder.in.repository, append(flags, folder.object)...)
	if err != nil {
		return fmt.Errorf("read commit %.12s: %w", folder.in.commit, err)
	}
	folder.isListed = true
	for _, f := range files {
		name := path.Join(folder.path, f.path)
		parent := t.nodes[path.Dir(name)]
		// Only a tree that was made by hand has such entries.
		if !fs.ValidPath(strings.ToValidUTF8(f.path, "?")) || t.nodes[name] != nil || parent == nil ||
			parent != folder && (parent.mode != modeFolder || len(flags) == 0) {
			return TreeError(fmt.Sprintf("git wouldn't check out the entry %q of %q; remove it", f.path, folder.path))
		}
		f.path = name
		t.nodes[name] = &node{file: f, in: folder.in, isListed: len(flags) > 0 && f.mode == modeFolder}
		parent.children = append(parent.children, t.nodes[name])
	}
	return nil
}

// checkTaken enforces the limits, and refuses files that git would take for its own configuration.
func (t *Tree) checkTaken() error {
	for _, f := range t.taken {
		if slices.Contains(strings.Split(strings.ToLower(f.path), "/"), ".git") {
			return TreeError(fmt.Sprintf("%q has a name that git reserves; remove it", f.path))
		}
	}
	return checkLimits(t.taken)
}

// checkLinks refuses links below the branch's path that lead out of top, the folder with the commit's files. Other
// links may be none of the spec's business, and are refused when it uses them.
func (t *Tree) checkLinks(top string) error {
	root, err := os.OpenRoot(top)
	if err != nil {
		return err
	}
	defer root.Close()
	for _, f := range t.taken {
		if f.mode != modeLink || t.branch.Path != "" && !isAtOrBelow(f.path, t.branch.Path) {
			continue
		}
		if _, err := root.Stat(filepath.FromSlash(f.path)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return TreeError(fmt.Sprintf("the link %q leads out of the repository; commit the file itself", f.path))
		}
	}
	return nil
}
