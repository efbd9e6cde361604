package watch

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// checkGitLock returns a notice if git is changing the repository that contains the folder, and "" otherwise. Git holds
// index.lock throughout a checkout, a merge, a rebase step or a stash.
func (ds *diskScanner) checkGitLock() string {
	dir, err := filepath.EvalSymlinks(ds.dir)
	if err != nil {
		return ""
	}
	_, repository := findRepository(dir)
	if repository == "" {
		return ""
	}
	lock := filepath.Join(repository, "index.lock")
	if _, err := os.Lstat(lock); err != nil {
		return ""
	}
	return fmt.Sprintf("git is at work: %s exists. If no git runs any more, remove it.", lock)
}

// findGitDir returns the git directory of the work tree rooted at dir, or "" if dir isn't such a root. In a linked work
// tree or a submodule, .git is a file that points to it.
func findGitDir(dir string) string {
	path := filepath.Join(dir, ".git")
	info, err := os.Stat(path)
	switch {
	case err != nil:
		return ""
	case info.IsDir():
		return path
	}
	content, _, _ := readPath(path)
	to, ok := strings.CutPrefix(strings.TrimSpace(string(content)), "gitdir: ")
	switch {
	case !ok:
		return ""
	case filepath.IsAbs(to):
		return to
	}
	return filepath.Join(dir, to)
}
