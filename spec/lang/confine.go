package lang

import (
	"cmp"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/novaplan/novaplan/internal/platform"
	"github.com/novaplan/novaplan/internal/textfile"
)

// errOutside says that a path leads out of the folder that a spec is confined to.
var errOutside = errors.New("outside of the folder, and files there can't be read here")

// outsideCommitError is errOutside for a followed commit.
type outsideCommitError struct{}

func (outsideCommitError) Error() string {
	return "outside of the repository, and a followed branch has only the files of its commit"
}

func (outsideCommitError) Is(err error) bool { return err == errOutside }

// Touched returns the paths that the spec has read, tested or listed, and those of its images' files. They are relative
// to Options.Commit, with slashes and with links resolved, and needn't exist. So a caller may provide only a part of a
// commit: the result is that of the whole commit if the part has these paths, and the entries of those that
// are folders.
func (f *Folder) Touched() []string { return sortedKeys(f.ev.touched) }

// checkInside fails if the spec is confined and path leads out of its boundary.
func (s *session) checkInside(path string) error {
	if !s.confined {
		return nil
	}
	rel, err := resolveInside(cmp.Or(s.commit, s.dir), path)
	switch {
	case s.commit == "":
	case err == nil:
		s.touched[filepath.ToSlash(rel)] = true
	case errors.Is(err, errOutside):
		return outsideCommitError{}
	}
	return err
}

// readInside reads a file of a confined spec.
func (s *session) readInside(path string, limit int) ([]byte, error) {
	if err := s.checkInside(path); err != nil {
		return nil, err
	}
	src, err := readConfined(cmp.Or(s.commit, s.dir), path, limit)
	if _, isPlaceholder := errors.AsType[textfile.Placeholder](err); isPlaceholder && s.commit != "" {
		err = errors.New("the commit has only what Git LFS, git-annex or git-crypt leaves in its place, and a " +
			"followed branch runs none of them. Commit the file itself, or give a secret in a variable")
	}
	return src, err
}

// resolveInside resolves all links in path and returns it relative to dir, or errOutside. The target needn't exist, so
// that the result doesn't reveal whether a file outside dir exists.
func resolveInside(dir, path string) (string, error) {
	if _, err := os.Stat(dir); err != nil {
		return "", unwrapPathError(err)
	}
	// Both paths must be resolved the same way. On Windows, EvalSymlinks would expand short names and leave junctions
	// alone.
	root, err := resolveLinks(dir)
	if err != nil {
		return "", err
	}
	real, err := resolveLinks(path)
	if err != nil {
		return "", err
	}
	rel, err := filepath.Rel(root, real)
	if err != nil || !filepath.IsLocal(rel) {
		return "", errOutside
	}
	return rel, nil
}

// maxLinks is how many links a path may lead through, as in Linux.
const maxLinks = 40

// resolveLinks resolves the links in a path element by element, as the kernel does. Elements that don't exist are kept
// unchanged.
func resolveLinks(path string) (string, error) {
	path, err := filepath.Abs(path)
	if err != nil {
		return "", unwrapPathError(err)
	}
	real, rest := splitPath("", path)
	for links := 0; len(rest) > 0; {
		next := filepath.Join(real, rest[0]) // "" and "." stay, ".." goes up
		rest = rest[1:]
		target, err := os.Readlink(next)
		if err != nil { // not a link
			real = next
			continue
		}
		if links++; links > maxLinks {
			return "", syscall.ELOOP
		}
		from, elements := splitPath(real, target)
		real, rest = from, append(elements, rest...)
	}
	return real, nil
}

// splitPath returns the directory in which the resolution of path starts, given the working directory dir, and the
// path's elements. On Windows a rooted path starts at the drive or share that it names, or else at that of dir.
func splitPath(dir, path string) (from string, elements []string) {
	volume := filepath.VolumeName(path)
	if volume != "" || platform.Rooted(path) {
		dir = cmp.Or(volume, filepath.VolumeName(dir)) + string(filepath.Separator)
	}
	return dir, strings.Split(filepath.ToSlash(path[len(volume):]), "/")
}

// readConfined is readLimited for a file in dir. It reads through an os.Root, so that a link created between the check
// and the read can't escape either.
func readConfined(dir, path string, limit int) ([]byte, error) {
	rel, err := resolveInside(dir, path)
	if err != nil {
		return nil, err
	}
	resolved, err := filepath.EvalSymlinks(dir)
	if err != nil {
		return nil, unwrapPathError(err)
	}
	root, err := os.OpenRoot(resolved)
	if err != nil {
		return nil, unwrapPathError(err)
	}
	defer root.Close()
	return readFrom(root.Stat, root.Open, rel, limit)
}
