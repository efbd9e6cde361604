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

// editedSuffix follows a commit hash in the history if the files differed from that commit.
const editedSuffix = "-edited"

// gitTimeout bounds how long git may take to compare the files.
const gitTimeout = 5 * time.Second

// Commit returns the git commit of the spec in dir, or "" if there is none. The hash is marked as edited if any file of
// the spec differs from it. reads lists the files that the spec reads besides its own.
func Commit(dir string, reads ...string) string {
	ctx, cancel := context.WithTimeout(context.Background(), gitTimeout)
	defer cancel()
	where, err := watch.Git(ctx, dir, nil, "rev-parse", "--show-toplevel", "HEAD")
	end := strings.LastIndexByte(where, '\n')
	if err != nil || end < 0 {
		return "" // The repository is missing, empty or bare.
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
		return head + editedSuffix // The files cannot be shown to match.
	}
	for change := range strings.SplitSeq(changes, "\x00") {
		if path := filepath.Join(root, statusPath(change)); path != root && belongsToSpec(path, dir, reads) {
			return head + editedSuffix
		}
	}
	return head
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
