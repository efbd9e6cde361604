package specdir

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/novaplan/novaplan/spec/watch"
)

// editedSuffix is what a commit is followed by in the history when the files were not, or not all, as they are in it.
const editedSuffix = "-edited"

// gitTimeout bounds how long git may take to compare the files.
const gitTimeout = 5 * time.Second

// Commit returns the git commit that the spec in a folder is of, marked as edited when a file that counts isn't that
// commit's; "" when there is none. reads are the paths of what the spec reads besides its own files.
func Commit(dir string, reads ...string) string {
	ctx, cancel := context.WithTimeout(context.Background(), gitTimeout)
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
		if real, err := filepath.EvalSymlinks(path); err == nil && isWithin(real, root) && !isWithin(real, dir) {
			counts = append(counts, real)
		}
	}
	changes, failed := watch.Git(ctx, dir, nil,
		append([]string{"status", "--porcelain", "-z", "--no-renames", "--untracked-files=all"}, counts...)...)
	if err != nil || failed != nil {
		return head + editedSuffix // nobody can say that they are the same
	}
	for change := range strings.SplitSeq(changes, "\x00") {
		if path := filepath.Join(root, statusPath(change)); path != root && belongsToSpec(path, dir, reads) {
			return head + editedSuffix
		}
	}
	return head
}

// statusPath takes the letters and spaces off a line of git status. The first line may have lost a space at its
// beginning.
func statusPath(change string) string {
	_, path, _ := strings.Cut(strings.TrimLeft(change, " "), " ")
	return strings.TrimLeft(path, " ")
}

// belongsToSpec reports whether a file is one of the spec's: in its folder by its name, elsewhere because it is read,
// or a folder in which it is.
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

// ShortCommit is how people are shown a commit.
func ShortCommit(commit string) string {
	hash, changed := strings.CutSuffix(commit, editedSuffix)
	mark := ""
	if changed {
		mark = editedSuffix
	}
	return fmt.Sprintf("%.12s%s", hash, mark)
}
