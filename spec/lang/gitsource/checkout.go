package gitsource

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"
)

// The limits of one revision.
const (
	maxFiles = 20_000
	maxBytes = 256 << 20
)

// Checkout returns a folder with the files that the repository has at ref. The folder is in the user's cache and is
// named by its content, so it is written once and never changes. Submodules are left out.
func Checkout(ctx context.Context, repository, ref string) (string, error) {
	if _, err := os.Stat(repository); err != nil {
		return "", errors.Unwrap(err)
	}
	if _, err := git(ctx, repository, "", "rev-parse", "--git-dir"); err != nil {
		return "", err
	}
	out, err := git(ctx, repository, "", "rev-parse", "--verify", "--quiet", ref+"^{tree}")
	if err != nil {
		return "", errors.New("it has no such tag, branch or commit; if that is new, run git fetch there")
	}
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", fmt.Errorf("there is no folder for its files: %w", err)
	}
	tree := strings.TrimSpace(string(out))
	dir := filepath.Join(cache, "novaplan", "modules", tree)
	if _, err := os.Stat(dir); err == nil {
		return dir, nil
	}
	files, err := readTree(ctx, repository, tree)
	if err == nil {
		err = install(dir, files)
	}
	if err != nil {
		return "", err
	}
	return dir, nil
}

// The modes of git's entries that aren't regular files.
const (
	modeFolder    = "040000"
	modeLink      = "120000"
	modeSubmodule = "160000"
)

// file is an entry of a revision.
type file struct {
	path       string
	mode       string
	object     string
	repository string // the folder of the repository that has the object
	size       int
	content    []byte // set by readContents
}

func (f *file) isFolder() bool { return f.mode == modeFolder || f.mode == modeSubmodule }

// readTree returns the files of a tree as they are stored. Unlike git archive, that runs no filter and omits nothing.
func readTree(ctx context.Context, repository, tree string) ([]*file, error) {
	files, err := listTree(ctx, repository, "-r", tree)
	if err == nil {
		err = checkLimits(files)
	}
	if err != nil {
		return nil, err
	}
	return files, readContents(ctx, files)
}

// listTree returns the entries that git ls-tree lists.
func listTree(ctx context.Context, repository string, args ...string) (files []*file, _ error) {
	listing, err := git(ctx, repository, "", append([]string{"ls-tree", "-z", "-l", "--full-tree"}, args...)...)
	if err != nil {
		return nil, err
	}
	for entry := range strings.SplitSeq(string(listing), "\x00") {
		head, name, _ := strings.Cut(entry, "\t")
		fields := strings.Fields(head) // mode, type, object, size
		if len(fields) != 4 {
			continue
		}
		f := &file{path: name, mode: fields[0], object: fields[2], repository: repository}
		f.size, err = strconv.Atoi(fields[3])
		if err != nil && !f.isFolder() {
			return nil, fmt.Errorf("it lacks the content of %q; is it a partial clone?", name)
		}
		files = append(files, f)
	}
	return files, nil
}

func checkLimits(files []*file) error {
	count, total := 0, 0
	for _, f := range files {
		if f.mode != modeFolder {
			count++
		}
		if total += f.size; total > maxBytes || count > maxFiles {
			return TreeError(fmt.Sprintf("what is read of a revision is limited to %d files and %d MiB, and %q goes "+
				"beyond. An image belongs at a URL", maxFiles, maxBytes>>20, f.path))
		}
	}
	return nil
}

// readContents reads the files and links among files, with one git process for each repository.
func readContents(ctx context.Context, files []*file) error {
	byRepository := map[string][]*file{}
	for _, f := range files {
		if !f.isFolder() {
			byRepository[f.repository] = append(byRepository[f.repository], f)
		}
	}
	for repository, files := range byRepository {
		var objects strings.Builder
		for _, f := range files {
			objects.WriteString(f.object + "\n")
		}
		contents, err := git(ctx, repository, objects.String(), "cat-file", "--batch")
		if err != nil {
			return err
		}
		for _, f := range files {
			head, rest, _ := bytes.Cut(contents, []byte("\n"))
			if !bytes.HasSuffix(head, fmt.Appendf(nil, " blob %d", f.size)) || len(rest) <= f.size {
				return fmt.Errorf("it lacks the content of %q", f.path)
			}
			f.content, contents = rest[:f.size], rest[f.size+1:]
		}
	}
	return nil
}

// install writes the files beside dir and renames them into place. A half-written module would lack blocks, and a plan
// would remove their instances.
func install(dir string, files []*file) error {
	if err := os.MkdirAll(filepath.Dir(dir), 0o700); err != nil {
		return err
	}
	tmp, err := os.MkdirTemp(filepath.Dir(dir), ".new-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(tmp)
	if err := writeFiles(tmp, files); err != nil {
		return err
	}
	if err := os.Rename(tmp, dir); err != nil {
		if _, missing := os.Stat(dir); missing != nil { // Otherwise another command was faster.
			return err
		}
	}
	return nil
}

func writeFiles(dir string, files []*file) error {
	root, err := os.OpenRoot(dir) // No name or link of the repository can lead out of it.
	if err != nil {
		return err
	}
	for i := 0; err == nil && i < len(files); i++ {
		err = files[i].write(root)
	}
	return errors.Join(err, root.Close())
}

func (f *file) write(root *os.Root) error {
	name := filepath.FromSlash(f.path)
	if f.isFolder() {
		return root.MkdirAll(name, 0o700)
	}
	if err := root.MkdirAll(filepath.Dir(name), 0o700); err != nil {
		return err
	}
	if f.mode == modeLink {
		return root.Symlink(string(f.content), name)
	}
	out, err := root.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = out.Write(f.content)
	return errors.Join(err, out.Sync(), out.Close())
}

// git runs git on the repository itself, never on one around it. No transport is allowed, so that a partial clone
// doesn't fetch what it lacks.
func git(ctx context.Context, repository, input string, args ...string) ([]byte, error) {
	real, err := filepath.EvalSymlinks(repository)
	if err != nil {
		return nil, err
	}
	cmd := exec.CommandContext(ctx, "git", append([]string{"-C", real}, args...)...)
	cmd.Stdin, cmd.WaitDelay = strings.NewReader(input), time.Second
	// A hook of another repository passes variables that point there. Those for configuration may mark this one as safe.
	cmd.Env = append(slices.DeleteFunc(os.Environ(), func(e string) bool {
		return strings.HasPrefix(e, "GIT_") && !strings.HasPrefix(e, "GIT_CONFIG")
	}), "GIT_ALLOW_PROTOCOL=none", "GIT_NO_LAZY_FETCH=1", "GIT_NO_REPLACE_OBJECTS=1", "LC_ALL=C",
		"GIT_CEILING_DIRECTORIES="+filepath.Dir(real))
	out, err := cmd.Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok && len(exit.Stderr) > 0 {
		line, _, _ := strings.Cut(strings.TrimSpace(string(exit.Stderr)), "\n")
		return nil, fmt.Errorf("git says %q", strings.TrimPrefix(line, "fatal: "))
	}
	if errors.Is(err, exec.ErrNotFound) {
		return nil, errors.New("git isn't installed")
	}
	return out, err
}
