package lang

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/function"
	"golang.org/x/text/unicode/norm"
)

// fileSet lists the files under a folder that match a pattern, as Terraform's fileset does: ** stands for any folders,
// {a,b} for either, and links are followed. Only files count. That a folder isn't there is an error: an empty set would
// say that machines are to go.
func (r *reader) fileSet(args []cty.Value, _ cty.Type) (cty.Value, error) {
	root, err := r.resolve(args[0].AsString())
	if err != nil {
		return cty.NilVal, err
	}
	patterns, err := alternatives(args[1].AsString())
	if err != nil {
		return cty.NilVal, function.NewArgError(1, err)
	}
	top, err := os.Stat(root)
	if err != nil {
		return cty.NilVal, fmt.Errorf("folder %q: %w in %s", args[0].AsString(), pathError(err), r.ev.dir)
	}
	found := map[string]cty.Value{}
	for _, pattern := range patterns {
		g := globber{reader: r, found: found, seen: map[string]bool{}, above: []fs.FileInfo{top}}
		parts, err := partsOf(pattern)
		if err != nil {
			return cty.NilVal, function.NewArgError(1, err)
		}
		if err := g.walk(root, "", parts); err != nil {
			return cty.NilVal, err
		}
	}
	if len(found) == 0 {
		return cty.SetValEmpty(cty.String), nil
	}
	names := make([]cty.Value, 0, len(found))
	for _, name := range sortedKeys(found) {
		names = append(names, found[name])
	}
	return cty.SetVal(names), nil
}

// mostAlternatives is how many patterns one with braces may stand for.
const mostAlternatives = 1000

// alternatives writes out the braces of a pattern: *.{yaml,yml} is *.yaml and *.yml.
func alternatives(pattern string) ([]string, error) {
	done, todo := []string(nil), []string{pattern}
	for len(todo) > 0 {
		next := todo[0]
		todo = todo[1:]
		from, to, choices := firstBraces(next)
		switch {
		case from < 0:
			done = append(done, next)
		case to < 0:
			return nil, fmt.Errorf(
				"%q has a brace without its other one; a brace that is meant as such is written \\\\{", pattern)
		}
		for _, choice := range choices {
			todo = append(todo, next[:from]+choice+next[to:])
		}
		if len(done)+len(todo) > mostAlternatives {
			return nil, fmt.Errorf("a pattern is limited to %d alternatives in braces", mostAlternatives)
		}
	}
	return done, nil
}

// firstBraces returns where the first braces of a pattern begin and end, and what is between their commas. from is -1
// when there are none, to is -1 when they have no end.
func firstBraces(pattern string) (from, to int, choices []string) {
	from, depth, start := -1, 0, 0
	for i := 0; i < len(pattern); i++ {
		switch c := pattern[i]; {
		case c == '\\':
			i++
		case c == '{':
			if depth++; depth == 1 {
				from, start = i, i+1
			}
		case c == '}' && depth == 0:
			return i, -1, nil
		case c == ',' && depth == 1:
			choices, start = append(choices, pattern[start:i]), i+1
		case c == '}':
			if depth--; depth == 0 {
				return from, i + 1, append(choices, pattern[start:i])
			}
		}
	}
	return from, -1, nil
}

// partsOf takes a pattern without braces apart at its slashes.
func partsOf(pattern string) ([]string, error) {
	parts := strings.Split(path.Clean(strings.TrimLeft(pattern, "/")), "/")
	parts = slices.CompactFunc(parts, func(a, b string) bool { return a == "**" && b == "**" })
	if parts[len(parts)-1] == "**" {
		parts = append(parts, "*")
	}
	for i, part := range parts {
		parts[i] = strings.ReplaceAll(norm.NFC.String(part), "[!", "[^")
		if _, err := path.Match(parts[i], ""); err != nil {
			return nil, fmt.Errorf("%q is no pattern: it has [ without ], or \\ at its end", pattern)
		}
	}
	return parts, nil
}

// globber looks for the files of one pattern.
type globber struct {
	*reader
	found map[string]cty.Value
	seen  map[string]bool // folder and what was left of the pattern there
	above []fs.FileInfo   // the folders that lead here: a link back to one of them leads nowhere new
}

// walk looks in the folder dir, which is named rel below the first one, for what is left of the pattern.
func (g *globber) walk(dir, rel string, parts []string) error {
	key := fmt.Sprintf("%d %s", len(parts), rel)
	if g.seen[key] {
		return nil
	}
	g.seen[key] = true
	if parts[0] == ".." {
		return g.step(dir, rel, "..", parts)
	}
	if parts[0] == "**" {
		if err := g.walk(dir, rel, parts[1:]); err != nil {
			return err
		}
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return fmt.Errorf("folder %q: %w", dir, pathError(err))
	}
	for _, e := range entries {
		if err := g.ev.iterate(); err != nil {
			return err
		}
		if len(parts) > 1 && !e.IsDir() && (e.Type()&fs.ModeSymlink == 0 || g.strangeFile(dir, e.Name())) {
			continue // only folders lead further
		}
		if ok, _ := path.Match(parts[0], norm.NFC.String(e.Name())); !ok && parts[0] != "**" {
			continue
		}
		if err := g.step(dir, rel, e.Name(), parts); err != nil {
			return err
		}
	}
	return nil
}

// strangeFile reports whether a link leads out of the folder that the spec is confined to, and has a name as files
// have: what is there is nothing to learn, and images are often linked.
func (g *globber) strangeFile(dir, name string) bool {
	if !g.confined || path.Ext(name) == "" || path.Ext(name) == ".d" {
		return false
	}
	_, err := inside(g.ev.dir, filepath.Join(dir, name))
	return errors.Is(err, errOutside)
}

// step goes on with what has matched the first part of a pattern.
func (g *globber) step(dir, rel, name string, parts []string) error {
	full, rel := filepath.Join(dir, name), path.Join(rel, name)
	if g.confined {
		if _, err := inside(g.ev.dir, full); err != nil {
			return fmt.Errorf("%q is %w", rel, err)
		}
	}
	info, err := os.Stat(full)
	last := len(parts) == 1
	switch {
	case errors.Is(err, fs.ErrNotExist) && (!last || ignoredFile(name)):
		// Emacs marks what is being edited by a link to nothing
		return nil
	case err != nil:
		return fmt.Errorf("%q: %w", rel, pathError(err))
	case last && info.Mode().IsRegular():
		found := cty.StringVal(rel)
		g.found[found.AsString()] = found
	}
	if last || !info.IsDir() {
		return nil
	}
	if link, err := os.Lstat(full); err == nil && link.Mode()&fs.ModeSymlink != 0 && g.ev.reads[full] == nil {
		g.ev.reads[full] = nil // what is in other folders is noticed with the first one
	}
	if parts[0] != "**" {
		return g.walk(full, rel, parts[1:])
	}
	if slices.ContainsFunc(g.above, func(a fs.FileInfo) bool { return os.SameFile(a, info) }) {
		return nil
	}
	g.above = append(g.above, info)
	defer func() { g.above = g.above[:len(g.above)-1] }()
	return g.walk(full, rel, parts)
}
