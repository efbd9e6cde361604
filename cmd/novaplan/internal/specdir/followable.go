package specdir

import (
	"cmp"
	"context"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/spec/lang/gitsource"
)

// FindLacks returns a clause for each of some absolute paths that a follower of the branch wouldn't get, if the
// checkout's commit were merged. A gitsource.TreeError means that it would refuse the commit.
func (c *Checkout) FindLacks(
	ctx context.Context, branch gitsource.Branch, isTenant bool, paths []string,
) (map[string]string, error) {
	top, err := c.git("rev-parse", "--show-toplevel")
	prefix, failed := c.git("rev-parse", "--show-prefix")
	dir, unknown := filepath.Abs(c.Dir)
	if err = cmp.Or(err, failed, unknown); err != nil {
		return nil, err
	}
	top, branch.Path = filepath.FromSlash(top), strings.TrimSuffix(prefix, "/")
	preview, err := branch.Preview(ctx, top, hashOf(c.Commit))
	if err != nil {
		return nil, err
	}
	if isTenant {
		preview.Confine()
	}
	lacks, users := map[string]string{}, map[string][]string{}
	for _, path := range paths {
		rel, _ := filepath.Rel(dir, path) // On another drive, the real path is outside too.
		written := filepath.Join(top, prefix, rel)
		real, err := filepath.EvalSymlinks(path)
		if err != nil {
			real = written
		}
		if !isWithin(written, top) || !isWithin(real, top) || rel == "" {
			lacks[path] = "is outside the repository"
			continue
		}
		for _, inside := range []string{written, real} { // A link and its target are both needed.
			name, _ := filepath.Rel(top, inside)
			users[filepath.ToSlash(name)] = append(users[filepath.ToSlash(name)], path)
		}
	}
	found, err := preview.FindLacks(ctx, slices.Sorted(maps.Keys(users)))
	for name, why := range found {
		for _, path := range users[name] {
			lacks[path] = why
		}
	}
	return lacks, err
}

// IsCopyOfModule reports whether a path is in the copy of a module with a git:: source.
func IsCopyOfModule(path string) bool {
	cache, err := os.UserCacheDir()
	return err == nil && isWithin(path, filepath.Join(cache, "novaplan", "modules"))
}
