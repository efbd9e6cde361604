package specdir

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/novaplan/novaplan/cmd/novaplan/internal/render"
	"github.com/novaplan/novaplan/spec/watch"
)

// editedSuffix follows a commit hash in the history if the files differed from that commit.
const editedSuffix = "-edited"

// gitTimeout bounds how long git may take to compare the files.
const gitTimeout = 5 * time.Second

// FindCheckout describes the spec in dir. reads lists the files that it reads besides its own.
func FindCheckout(dir string, reads ...string) Checkout {
	commit, err := findCommit(dir, reads)
	c := NewCheckout(dir, commit)
	if err != nil {
		c.trouble = err.Error()
	}
	return c
}

// Commit returns the git commit of the spec in dir, or "" if there is none or git can't tell. The hash is marked as
// edited if any file of the spec differs from it.
func Commit(dir string, reads ...string) string {
	commit, _ := findCommit(dir, reads) // FindCheckout reports that.
	return commit
}

// findCommit fails if dir is in a checkout that git can't read.
func findCommit(dir string, reads []string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), gitTimeout)
	defer cancel()
	where, err := askGit(ctx, dir, "rev-parse", "--show-toplevel", "HEAD")
	end := strings.LastIndexByte(where, '\n')
	if err != nil || end < 0 {
		if !isInCheckout(dir) || hasNoCommit(ctx, dir) {
			return "", nil
		}
		return "", cmp.Or(err, errors.New("git names no commit"))
	}
	root, head := filepath.FromSlash(where[:end]), where[end+1:]
	if dir, err = filepath.Abs(dir); err == nil {
		dir, err = filepath.EvalSymlinks(dir)
	}
	counts := []string{"--", dir}
	for _, path := range reads {
		if real, err := filepath.EvalSymlinks(path); err == nil && isWithin(real, root) && !isWithin(real, dir) {
			counts = append(counts, real)
		}
	}
	changes, failed := watch.Git(ctx, dir, nil,
		append([]string{"status", "--porcelain", "-z", "--no-renames", "--untracked-files=all"}, counts...)...)
	if err != nil || failed != nil {
		return head + editedSuffix, nil // The files cannot be shown to match.
	}
	for change := range strings.SplitSeq(changes, "\x00") {
		if path := filepath.Join(root, statusPath(change)); path != root && belongsToSpec(path, dir, reads) {
			return head + editedSuffix, nil
		}
	}
	return head, nil
}

// isInCheckout reports whether dir or a folder above it has a .git. That is a file in a worktree or a submodule.
func isInCheckout(dir string) bool {
	dir, err := filepath.Abs(dir)
	if real, failed := filepath.EvalSymlinks(dir); failed == nil {
		dir = real
	}
	for last := ""; err == nil && dir != last; dir, last = filepath.Dir(dir), dir {
		if _, err := os.Lstat(filepath.Join(dir, ".git")); err == nil {
			return true
		}
	}
	return false
}

// hasNoCommit reports whether git can read a repository, and HEAD is a branch that has yet to get its first commit.
func hasNoCommit(ctx context.Context, dir string) bool {
	branch, err := askGit(ctx, dir, "symbolic-ref", "HEAD")
	if err != nil {
		return false
	}
	found, err := askGit(ctx, dir, "for-each-ref", branch)
	return err == nil && found == ""
}

// askGit is watch.Git with an error that tells a user why git has failed.
func askGit(ctx context.Context, dir string, args ...string) (string, error) {
	out, err := watch.Git(ctx, dir, nil, args...)
	switch exit, exited := errors.AsType[*exec.ExitError](err); {
	case err != nil && ctx.Err() != nil:
		err = fmt.Errorf("git hasn't answered within %v", gitTimeout)
	case errors.Is(err, exec.ErrNotFound):
		err = errors.New("git isn't installed")
	case exited && len(exit.Stderr) > 0:
		said := strings.Join(strings.Fields(string(exit.Stderr)), " ")
		err = fmt.Errorf("git says: %.500s", render.WithoutAdvice(said))
	}
	return out, err
}

// statusPath returns the path in an entry of git status. The first entry may have lost its leading space.
func statusPath(change string) string {
	_, path, _ := strings.Cut(strings.TrimLeft(change, " "), " ")
	return strings.TrimLeft(path, " ")
}

// belongsToSpec reports whether path is a spec file in dir, or is at or below one of reads.
func belongsToSpec(path, dir string, reads []string) bool {
	if filepath.Dir(path) == dir && IsSpecFile(filepath.Base(path)) {
		return true
	}
	return slices.ContainsFunc(reads, func(read string) bool {
		if real, err := filepath.EvalSymlinks(read); err == nil {
			read = real
		}
		return isWithin(path, read)
	})
}

// isWithin reports whether path is dir, or below it.
func isWithin(path, dir string) bool {
	rel, err := filepath.Rel(dir, path)
	return err == nil && filepath.IsLocal(rel)
}

// ShortCommit abbreviates a result of Commit for display.
func ShortCommit(commit string) string {
	hash, changed := strings.CutSuffix(commit, editedSuffix)
	mark := ""
	if changed {
		mark = editedSuffix
	}
	return fmt.Sprintf("%.12s%s", hash, mark)
}
