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

// Committed reports whether a file in the folder dir holds what git has of it, in its index or in the commit that is
// checked out. Such a file is whole, however it came to be. It asks git only where the index doesn't tell, and what
// can't be told isn't so. It is meant for the rare file that looks half-saved, not for every save.
func Committed(ctx context.Context, dir, name string, content []byte) bool {
	dir, err := filepath.EvalSymlinks(dir)
	if err != nil {
		return false
	}
	root, repository := repositoryOf(dir)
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
			entry.holds(content) {
			return true
		} else if info, failed := os.Stat(file); err == nil && entry != nil && failed == nil &&
			entry.untouched(file, info) {
			return true // its blob may be written otherwise: other line ends, a filter
		}
	}
	return inCommit(ctx, dir, name, content)
}

// repositoryOf returns the work tree that a folder is in, and where git keeps what it knows of that.
func repositoryOf(dir string) (root, repository string) {
	for ; ; dir = filepath.Dir(dir) {
		if repository := gitFolder(dir); repository != "" {
			return dir, repository
		}
		if dir == filepath.Dir(dir) {
			return "", ""
		}
	}
}

// holds reports whether content is the entry's blob as it is.
func (e *indexEntry) holds(content []byte) bool {
	blob := append(fmt.Appendf(nil, "blob %d\x00", len(content)), content...)
	if len(e.blob) == sha256.Size {
		sum := sha256.Sum256(blob)
		return bytes.Equal(sum[:], e.blob)
	}
	sum := sha1.Sum(blob)
	return bytes.Equal(sum[:], e.blob)
}

// gitWait bounds how long git may take for an answer: a filter may hang.
const gitWait = 5 * time.Second

// inCommit asks git, if there is one that trusts the repository.
func inCommit(ctx context.Context, dir, name string, content []byte) bool {
	ctx, cancel := context.WithTimeout(ctx, gitWait)
	defer cancel()
	committed, err := Git(ctx, dir, nil, "rev-parse", "--verify", "--quiet", "HEAD:./"+name)
	if err != nil || committed == "" {
		return false
	}
	is, err := Git(ctx, dir, content, "hash-object", "--stdin", "--path="+name)
	return err == nil && is == committed
}

// Git runs git in a folder, with its input, and returns what it writes, without the white space around it. It takes no
// lock, and looks for the repository where the folder is, whatever the environment says of another one.
func Git(ctx context.Context, dir string, input []byte, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, "git", append([]string{"-C", dir}, args...)...)
	cmd.Stdin = bytes.NewReader(input)
	cmd.WaitDelay = time.Second // what a filter of git's has begun may keep the pipes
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
