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

// fileSet lists the regular files under a folder that match a pattern, like Terraform's fileset: ** matches any number
// of folders, {a,b} matches either, and links are followed. A missing folder is an error, because an empty set could
// destroy instances.
func (r *fileReader) fileSet(args []cty.Value, _ cty.Type) (cty.Value, error) {
	root, err := r.resolve(args[0].AsString())
	if err != nil {
		return cty.NilVal, err
	}
	patterns, err := expandBraces(args[1].AsString())
	if err != nil {
		return cty.NilVal, function.NewArgError(1, err)
	}
	top, err := os.Stat(root)
	if err != nil {
		return cty.NilVal, fmt.Errorf("folder %q: %w in %s", args[0].AsString(), unwrapPathError(err), r.ev.workDir)
	}
	found := map[string]cty.Value{}
	for _, pattern := range patterns {
		g := globber{fileReader: r, found: found, seen: map[string]bool{}, ancestors: []fs.FileInfo{top}}
		parts, err := splitPattern(pattern)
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

// maxAlternatives limits the number of patterns that brace expansion may produce.
const maxAlternatives = 1000

// expandBraces expands the braces of a pattern: *.{yaml,yml} becomes *.yaml and *.yml.
func expandBraces(pattern string) ([]string, error) {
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
				"%q has an unmatched brace; a literal brace is written \\\\{", pattern)
		}
		for _, choice := range choices {
			todo = append(todo, next[:from]+choice+next[to:])
		}
		if len(done)+len(todo) > maxAlternatives {
			return nil, fmt.Errorf("a pattern is limited to %d alternatives in braces", maxAlternatives)
		}
	}
	return done, nil
}

// firstBraces returns the extent of the first brace group and its comma-separated choices. If there is no brace, from
// is -1; if the braces are unbalanced, to is -1.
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

// splitPattern splits a brace-free pattern at its slashes and validates the parts.
func splitPattern(pattern string) ([]string, error) {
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
	*fileReader
	found     map[string]cty.Value
	seen      map[string]bool // visited pairs of folder and remaining pattern
	ancestors []fs.FileInfo   // the enclosing folders, for detecting link cycles
}

// walk matches the remaining parts of the pattern in dir, whose path relative to the root is rel.
func (g *globber) walk(dir, rel string, parts []string) error {
	key := fmt.Sprintf("%d %s", len(parts), rel)
	if g.seen[key] {
		return nil
	}
	g.seen[key] = true
	if parts[0] == ".." {
		return g.visitMatch(dir, rel, "..", parts)
	}
	if parts[0] == "**" {
		if err := g.walk(dir, rel, parts[1:]); err != nil {
			return err
		}
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return fmt.Errorf("folder %q: %w", dir, unwrapPathError(err))
	}
	for _, e := range entries {
		if err := g.ev.spendStep(); err != nil {
			return err
		}
		if len(parts) > 1 && !e.IsDir() && (e.Type()&fs.ModeSymlink == 0 || g.isOutsideFileLink(dir, e.Name())) {
			continue // Only a folder can match an inner part.
		}
		if ok, _ := path.Match(parts[0], norm.NFC.String(e.Name())); !ok && parts[0] != "**" {
			continue
		}
		if err := g.visitMatch(dir, rel, e.Name(), parts); err != nil {
			return err
		}
	}
	return nil
}

// isOutsideFileLink reports whether a link leads out of a confined folder and is named like a file. Such links, which
// are common for images, are skipped without examining their targets.
func (g *globber) isOutsideFileLink(dir, name string) bool {
	if !g.ev.confined || path.Ext(name) == "" || path.Ext(name) == ".d" {
		return false
	}
	return errors.Is(g.ev.checkInside(filepath.Join(dir, name)), errOutside)
}

// visitMatch continues with an entry that matched the first remaining part of the pattern.
func (g *globber) visitMatch(dir, rel, name string, parts []string) error {
	full, rel := filepath.Join(dir, name), path.Join(rel, name)
	if err := g.ev.checkInside(full); err != nil {
		return fmt.Errorf("%q is %w", rel, err)
	}
	info, err := os.Stat(full)
	last := len(parts) == 1
	switch {
	case errors.Is(err, fs.ErrNotExist) && (!last || isIgnoredFile(name)):
		// Emacs locks a file with a dangling link.
		return nil
	case err != nil:
		return fmt.Errorf("%q: %w", rel, unwrapPathError(err))
	case last && info.Mode().IsRegular():
		found := cty.StringVal(rel)
		g.found[found.AsString()] = found
	}
	if last || !info.IsDir() {
		return nil
	}
	if link, err := os.Lstat(full); err == nil && link.Mode()&fs.ModeSymlink != 0 && g.ev.reads[full] == nil {
		g.ev.reads[full] = nil // Real subfolders are covered by the root's entry.
	}
	if parts[0] != "**" {
		return g.walk(full, rel, parts[1:])
	}
	if slices.ContainsFunc(g.ancestors, func(a fs.FileInfo) bool { return os.SameFile(a, info) }) {
		return nil
	}
	g.ancestors = append(g.ancestors, info)
	defer func() { g.ancestors = g.ancestors[:len(g.ancestors)-1] }()
	return g.walk(full, rel, parts)
}
