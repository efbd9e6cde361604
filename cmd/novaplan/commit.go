package main

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/novaplan/novaplan/spec/watch"
)

// edited is what a commit is followed by in the history when the files were not, or not all, as they are in it.
const edited = "-edited"

// commitWait bounds how long git may take to compare the files.
const commitWait = 5 * time.Second

// commitOf returns the git commit that the spec in a folder is of, marked as edited when a file that counts isn't that
// commit's; "" when there is none. reads are the paths of what the spec reads besides its own files.
func commitOf(dir string, reads ...string) string {
	ctx, cancel := context.WithTimeout(context.Background(), commitWait)
	defer cancel()
	where, err := watch.Git(ctx, dir, nil, "rev-parse", "--show-toplevel", "HEAD")
	end := strings.LastIndexByte(where, '\n')
	if err != nil || end < 0 {
		return "" // no repository, no commit in it, or a bare one: no file is anybody's
	}
	root, head := filepath.FromSlash(where[:end]), where[end+1:]
	if dir, err = filepath.Abs(dir); err == nil {
		dir, err = filepath.EvalSymlinks(dir)
	}
	counts := []string{"--", dir}
	for _, path := range reads {
		if real, err := filepath.EvalSymlinks(path); err == nil && within(real, root) && !within(real, dir) {
			counts = append(counts, real)
		}
	}
	changes, failed := watch.Git(ctx, dir, nil,
		append([]string{"status", "--porcelain", "-z", "--no-renames", "--untracked-files=all"}, counts...)...)
	if err != nil || failed != nil {
		return head + edited // nobody can say that they are the same
	}
	for change := range strings.SplitSeq(changes, "\x00") {
		if path := filepath.Join(root, pathOf(change)); path != root && counted(path, dir, reads) {
			return head + edited
		}
	}
	return head
}

// pathOf takes the letters and spaces off a line of git status. The first line may have lost a space at its beginning.
func pathOf(change string) string {
	_, path, _ := strings.Cut(strings.TrimLeft(change, " "), " ")
	return strings.TrimLeft(path, " ")
}

// counted reports whether a file is one of the spec's: in its folder by its name, elsewhere because it is read, or a
// folder in which it is.
func counted(path, dir string, reads []string) bool {
	if filepath.Dir(path) == dir && isSpecFile(filepath.Base(path)) {
		return true
	}
	return slices.ContainsFunc(reads, func(read string) bool {
		if real, err := filepath.EvalSymlinks(read); err == nil {
			read = real
		}
		return within(path, read)
	})
}

// within reports whether path is dir, or below it.
func within(path, dir string) bool {
	rel, err := filepath.Rel(dir, path)
	return err == nil && filepath.IsLocal(rel)
}

// shortCommit is how people are shown a commit.
func shortCommit(commit string) string {
	hash, changed := strings.CutSuffix(commit, edited)
	mark := ""
	if changed {
		mark = edited
	}
	return fmt.Sprintf("%.12s%s", hash, mark)
}

// commit is what the history is told of where the spec comes from.
func (p *planned) gitCommit() string {
	if p.commit != "" { // the folder may be elsewhere by now, or at another one
		return p.commit
	}
	var reads []string
	if p.folder != nil && !p.saved { // a saved plan has of the folder only what its outputs need
		for path := range p.folder.Reads() {
			if abs, err := filepath.Abs(path); err == nil {
				reads = append(reads, abs)
			}
		}
	}
	return commitOf(p.place.dir, reads...)
}
