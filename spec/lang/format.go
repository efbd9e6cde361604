package lang

import (
	"bytes"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"unicode/utf8"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclwrite"
	"github.com/rogpeppe/go-internal/diff"

	"github.com/novaplan/novaplan/internal/textfile"
)

// Format returns src in canonical form, keeping its encoding, byte-order mark and line endings. Source that doesn't
// parse or exceeds a limit is refused. Diagnostics use name as the file name.
func Format(name string, src []byte) ([]byte, hcl.Diagnostics) {
	out, _, diags := formatSource(name, src)
	return out, diags
}

// formatSource implements Format. It also returns the decoded text to which the diagnostics refer.
func formatSource(name string, src []byte) (out, shown []byte, diags hcl.Diagnostics) {
	lim := Limits{}.withDefaults()
	refuse := func(summary, format string, args ...any) ([]byte, []byte, hcl.Diagnostics) {
		return nil, shown, hcl.Diagnostics{
			{Severity: hcl.DiagError, Summary: summary, Detail: name + ": " + fmt.Sprintf(format, args...) + "."},
		}
	}
	if len(src) > lim.FileBytes {
		return refuse("Limit exceeded", "a file is limited to %d bytes", lim.FileBytes)
	}
	text, form, err := textfile.Decode(src)
	if err != nil {
		return refuse("Not UTF-8", "%s", err)
	}
	shown = text
	if exceeded := scanExact(text, lim); exceeded != nil {
		return refuse("Limit exceeded", "%s", exceeded)
	}
	file, diags := nativeParser{name: name, lim: lim}.parse(text)
	if shown = file.Bytes; diags.HasErrors() {
		for _, d := range diags {
			if strings.HasSuffix(name, ".npvars") && d.Subject != nil && d.Subject.Start.Byte <= len(shown) {
				hideLine(d, shown)
			}
		}
		return nil, shown, diags
	}
	after := hclwrite.Format(shown)
	if bytes.Equal(after, text) {
		return src, shown, nil // Mixed line endings are kept too.
	}
	return form.Encode(after), shown, nil
}

// FormatOptions control FormatFiles.
type FormatOptions struct {
	Recursive bool
	Write     bool // write the canonical form back
}

// Formatted is a file that isn't, or wasn't, in canonical form.
type Formatted struct {
	Path          string
	Before, After []byte
}

// Diff returns the change as a patch. For UTF-16, which patches can't hold, it shows the change of the text.
func (f Formatted) Diff() string {
	before, after := f.Before, f.After
	if !utf8.Valid(before) {
		before, _, _ = textfile.Decode(before) // Both were decoded for formatting.
		after, _, _ = textfile.Decode(after)
	}
	name := filepath.ToSlash(filepath.Clean(f.Path))
	return string(diff.Diff("old/"+name, before, "new/"+name, after))
}

// FormatFiles formats the files and folders named by paths and returns those that differ. The
// returned files are for showing diagnostics.
func FormatFiles(paths []string, opts FormatOptions) ([]Formatted, map[string]*hcl.File, hcl.Diagnostics) {
	var out []Formatted
	var diags hcl.Diagnostics
	files := map[string]*hcl.File{}
	fail := func(path string, err error) {
		diags = append(diags, &hcl.Diagnostic{
			Severity: hcl.DiagError, Summary: "File not formatted",
			Detail: fmt.Sprintf("%s: %s.", path, unwrapPathError(err)),
		})
	}
	formatFile := func(path string) {
		src, err := readLimited(path, Limits{}.withDefaults().FileBytes)
		if err != nil {
			fail(path, err)
			return
		}
		after, shown, d := formatSource(path, src)
		files[path] = &hcl.File{Bytes: shown}
		diags = append(diags, d...)
		if d.HasErrors() || bytes.Equal(src, after) {
			return
		}
		if opts.Write {
			if err := rewriteFile(path, src, after); err != nil {
				fail(path, err)
				return
			}
		}
		out = append(out, Formatted{Path: path, Before: src, After: after})
	}
	for _, p := range paths {
		err := opts.walkSpec(p, formatFile)
		if err != nil {
			fail(p, err)
		}
	}
	return out, files, diags
}

// walkSpec calls visit for a file, or for the spec files of a folder.
func (opts FormatOptions) walkSpec(root string, visit func(path string)) error {
	info, err := os.Stat(root)
	if err != nil {
		return err
	}
	if !info.IsDir() {
		visit(root)
		return nil
	}
	if link, err := os.Lstat(root); err == nil && link.Mode()&fs.ModeSymlink != 0 {
		root += string(filepath.Separator) // Walk the link's target instead of the link.
	}
	return filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		switch name := d.Name(); {
		case err != nil:
			return err
		case d.IsDir() && path != root && (!opts.Recursive || strings.HasPrefix(name, ".")):
			return filepath.SkipDir
		case !isIgnoredFile(name) && (strings.HasSuffix(name, SpecSuffix) || strings.HasSuffix(name, ".npvars")) &&
			isFile(path):
			visit(path)
		}
		return nil
	})
}

// isFile reports whether path is a regular file or a link to one.
func isFile(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.Mode().IsRegular()
}
