package gitsource

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"os/exec"
	"path"
	"path/filepath"
	"strings"

	"github.com/novaplan/novaplan/internal/platform"
)

// maxSubmoduleDepth is how deep submodules can be nested.
const maxSubmoduleDepth = 4

// module is the branch's repository or a submodule, at one commit.
type module struct {
	remote     Branch // only its URL counts
	repository string // the folder in which git finds the commit
	commit     string
	path       string // of its top in the Tree
	depth      int
	parent     *module // nil for the branch's repository
}

// openSubmodule checks the URL of a submodule, and provides its pinned commit.
func (t *Tree) openSubmodule(ctx context.Context, n *node) (*module, error) {
	parent := n.in
	if parent.depth == maxSubmoduleDepth {
		return nil, TreeError(fmt.Sprintf("submodules can be nested %d deep", maxSubmoduleDepth))
	}
	written, err := parent.findURL(ctx, strings.TrimPrefix(n.path, parent.path+"/"))
	if err != nil {
		return nil, err
	}
	remote, err := parent.remote.resolve(written)
	if err != nil {
		return nil, TreeError("its URL in .gitmodules is refused: " + err.Error())
	}
	repository, err := t.open(ctx, remote, n.file)
	return &module{
		remote: remote, repository: repository, commit: n.object, path: n.path, depth: parent.depth + 1, parent: parent,
	}, err
}

// findURL returns the URL that .gitmodules has for the submodule at a path. Nothing else in that file counts.
func (m *module) findURL(ctx context.Context, at string) (string, error) {
	none := TreeError(".gitmodules has no URL for it. Add it with git submodule add, and commit .gitmodules")
	files, err := listTree(ctx, m.repository, m.commit, ".gitmodules")
	if err != nil {
		return "", err
	} else if len(files) != 1 || files[0].isFolder() || files[0].size > 1<<20 {
		return "", none
	}
	out, err := git(ctx, m.repository, "", "config", "--blob", files[0].object, "--no-includes", "-z", "--get-regexp",
		`^submodule\..*\.(path|url)$`)
	if _, isEmpty := errors.AsType[*exec.ExitError](err); err != nil && !isEmpty {
		return "", fmt.Errorf(".gitmodules can't be read: %w", err)
	}
	values, section := map[string]string{}, ""
	for entry := range strings.SplitSeq(string(out), "\x00") {
		key, value, _ := strings.Cut(entry, "\n")
		values[key] = value
		if strings.HasSuffix(key, ".path") && path.Clean(value) == at {
			section = strings.TrimSuffix(key, ".path")
		}
	}
	if values[section+".url"] == "" {
		return "", none
	}
	return values[section+".url"], nil
}

// resolve returns the remote of a submodule of b's repository. It must be one that a branch could have. As in git, ./
// and ../ start at b's URL, taken as a folder. Only then does the submodule get b's login, and it stays on b's server.
func (b Branch) resolve(written string) (remote Branch, _ error) {
	server, folder := b.splitURL()
	switch {
	case strings.HasPrefix(written, "./"), strings.HasPrefix(written, "../"):
		inside := strings.TrimLeft(folder, "/")
		joined := path.Join(inside, written)
		if joined == ".." || strings.HasPrefix(joined, "../") {
			return remote, errors.New("it has more ../ than the repository's own URL has folders")
		}
		written = server + folder[:len(folder)-len(inside)] + joined
	case !strings.Contains(written, ":") && !platform.Rooted(written):
		return remote, errors.New("a relative URL begins with ./ or ../")
	}
	if err := remote.SetURL(written, ""); err != nil {
		return remote, err
	}
	if remote.server() == "" && b.server() != "" {
		return remote, errors.New("it is a path on one machine, and the repository that names it is remote. " +
			"Write a URL, or one that begins with ../")
	}
	return remote, nil
}

// splitURL cuts the URL before its path.
func (b Branch) splitURL() (before, folder string) {
	if scheme := schemePattern().FindString(b.url); scheme != "" {
		host, folder, _ := strings.Cut(b.url[len(scheme):], "/")
		return scheme + host, "/" + folder
	}
	if host := scpPattern().FindString(b.url); host != "" && !filepath.IsAbs(b.url) {
		at := strings.LastIndexByte(host, ':') + 1
		return b.url[:at], b.url[at:]
	}
	return "", filepath.ToSlash(b.url)
}

// server identifies the protocol, host and port of the URL. It is "" for a repository on this machine.
func (b Branch) server() string {
	before, _ := b.splitURL()
	if u, err := url.Parse(before); err == nil && schemePattern().MatchString(before) {
		if u.Scheme == "file" {
			return ""
		}
		return u.Scheme + "://" + strings.ToLower(u.Host)
	}
	return before
}
