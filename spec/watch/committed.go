package watch

import (
	"bytes"
	"context"
	"crypto/sha1"
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"
)

// Committed reports whether content is the version of a file in dir that git has in its index or in HEAD. Such a file
// is complete, however it was written.
//
// Committed runs git only if the index is inconclusive, and returns false when in doubt. It is meant for the rare file
// that looks half-saved, not for every save.
func Committed(ctx context.Context, dir, name string, content []byte) bool {
	dir, err := filepath.EvalSymlinks(dir)
	if err != nil {
		return false
	}
	root, repository := findRepository(dir)
	if repository == "" {
		return false
	}
	file := filepath.Join(dir, name)
	path, err := filepath.Rel(root, file)
	if err != nil {
		return false
	}
	index, err := os.ReadFile(filepath.Join(repository, "index"))
	if err == nil {
		if entry, err := findInIndex(index, filepath.ToSlash(path)); err == nil && entry != nil &&
			entry.hasContent(content) {
			return true
		} else if info, failed := os.Stat(file); err == nil && entry != nil && failed == nil &&
			entry.matchesStat(file, info) {
			return true // The blob may differ because of line ending conversion or a filter.
		}
	}
	return matchesHead(ctx, dir, name, content)
}

// findRepository returns the root of the work tree that contains dir, and its git directory. Both are empty outside a
// repository.
func findRepository(dir string) (root, repository string) {
	for ; ; dir = filepath.Dir(dir) {
		if repository := findGitDir(dir); repository != "" {
			return dir, repository
		}
		if dir == filepath.Dir(dir) {
			return "", ""
		}
	}
}

// hasContent reports whether content hashes to the entry's blob ID.
func (e *indexEntry) hasContent(content []byte) bool {
	blob := append(fmt.Appendf(nil, "blob %d\x00", len(content)), content...)
	if len(e.blob) == sha256.Size {
		sum := sha256.Sum256(blob)
		return bytes.Equal(sum[:], e.blob)
	}
	sum := sha1.Sum(blob)
	return bytes.Equal(sum[:], e.blob)
}

// gitTimeout limits how long git may run, since a filter can hang.
const gitTimeout = 5 * time.Second

// matchesHead asks git whether content is the file's version in HEAD. It returns false if git is missing or doesn't
// trust the repository.
func matchesHead(ctx context.Context, dir, name string, content []byte) bool {
	ctx, cancel := context.WithTimeout(ctx, gitTimeout)
	defer cancel()
	committed, err := Git(ctx, dir, nil, "rev-parse", "--verify", "--quiet", "HEAD:./"+name)
	if err != nil || committed == "" {
		return false
	}
	is, err := Git(ctx, dir, content, "hash-object", "--stdin", "--path="+name)
	return err == nil && is == committed
}

// Git runs git in dir with the given standard input and returns its trimmed output. It takes no optional locks and
// ignores environment variables that point to another repository.
func Git(ctx context.Context, dir string, input []byte, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, "git", append([]string{"-C", dir}, args...)...)
	cmd.Stdin = bytes.NewReader(input)
	cmd.WaitDelay = time.Second // A process started by a filter may hold the pipes open.
	cmd.Env = []string{"GIT_OPTIONAL_LOCKS=0"}
	for _, e := range os.Environ() {
		switch name, _, _ := strings.Cut(e, "="); name {
		case "GIT_DIR", "GIT_WORK_TREE", "GIT_INDEX_FILE", "GIT_PREFIX", "GIT_COMMON_DIR", "GIT_OBJECT_DIRECTORY",
			"GIT_OPTIONAL_LOCKS":
		default:
			cmd.Env = append(cmd.Env, e)
		}
	}
	out, err := cmd.Output()
	return strings.TrimSpace(string(out)), err
}
