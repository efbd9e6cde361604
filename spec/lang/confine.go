package lang

import (
	"cmp"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/novaplan/novaplan/internal/platform"
)

// errOutside says that a path leads out of the folder that a spec is confined to.
var errOutside = errors.New("outside of the folder, and files there can't be read here")

// inside returns where path lies in dir, relative to it and with all links followed, also when nothing is there:
// whether something is at the end of a link that leads out is nothing to learn either.
func inside(dir, path string) (string, error) {
	if _, err := os.Stat(dir); err != nil {
		return "", pathError(err)
	}
	// Both are followed in one way: on Windows EvalSymlinks would spell out short names and leave junctions alone.
	root, err := follow(dir)
	if err != nil {
		return "", err
	}
	real, err := follow(path)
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

// follow returns where a path leads, one element after the other, as the kernel goes. What isn't there leads nowhere
// else.
func follow(path string) (string, error) {
	path, err := filepath.Abs(path)
	if err != nil {
		return "", pathError(err)
	}
	real, rest := walkFrom("", path)
	for links := 0; len(rest) > 0; {
		next := filepath.Join(real, rest[0]) // "" and "." stay, ".." goes up
		rest = rest[1:]
		target, err := os.Readlink(next)
		if err != nil { // no link
			real = next
			continue
		}
		if links++; links > maxLinks {
			return "", syscall.ELOOP
		}
		from, elements := walkFrom(real, target)
		real, rest = from, append(elements, rest...)
	}
	return real, nil
}

// walkFrom returns where the way along a path begins for somebody in dir, and its elements. On Windows a root is that
// of a drive or a share: the one that the path names, else dir's.
func walkFrom(dir, path string) (from string, elements []string) {
	volume := filepath.VolumeName(path)
	if volume != "" || platform.Rooted(path) {
		dir = cmp.Or(volume, filepath.VolumeName(dir)) + string(filepath.Separator)
	}
	return dir, strings.Split(filepath.ToSlash(path[len(volume):]), "/")
}

// readConfined is readLimited for a file in dir. It goes through an os.Root, so that a link which is put there
// between the check and the reading leads nowhere either.
func readConfined(dir, path string, limit int) ([]byte, error) {
	rel, err := inside(dir, path)
	if err != nil {
		return nil, err
	}
	resolved, err := filepath.EvalSymlinks(dir)
	if err != nil {
		return nil, pathError(err)
	}
	root, err := os.OpenRoot(resolved)
	if err != nil {
		return nil, pathError(err)
	}
	defer root.Close()
	return readFrom(root.Stat, root.Open, rel, limit)
}
