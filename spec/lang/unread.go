package lang

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/hashicorp/hcl/v2/json"

	"github.com/novaplan/novaplan/internal/lazy"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/internal/textfile"
	"github.com/novaplan/novaplan/spec"
)

// UnreadFile describes a file that appears to be meant as part of the spec but isn't read, because it is misnamed or
// lies in a subfolder.
type UnreadFile struct {
	File, Rename string // the actual name, and a name under which the file would be read
	Taken        bool   // a file named Rename exists too
	// Blocks lists the blocks that the spec would gain if the file were read, either because the file declares them or
	// because of the variable values in it.
	Blocks  []spec.Address
	Rebuilt []spec.Address // instances whose image would differ with the file's values
	Values  bool           // the file holds variable values
	Chosen  bool           // the name suggests a file for -var-file
	Unclear bool           // the file is unreadable, so its content is unknown
}

// Below reports whether the file is in a subfolder of the folder in which it would be read.
func (b UnreadFile) Below() bool { return filepath.Dir(b.File) != filepath.Dir(b.Rename) }

// Beside returns the files that appear to be meant as part of the spec but aren't read.
func (f *Folder) Beside() []UnreadFile { return f.unread }

// Shown returns the file's name for messages. The name is quoted if it has surrounding spaces or invisible characters.
func (b UnreadFile) Shown() string {
	if strings.TrimSpace(b.File) != b.File ||
		strings.ContainsFunc(b.File, func(r rune) bool { return unicode.Is(unicode.Cf, r) }) {
		return strconv.QuoteToASCII(b.File)
	}
	return b.File
}

// findUnreadFiles warns of misnamed files before a plan treats their blocks as removed. A file that only repeats blocks
// of the spec causes no warning.
func (ld *loader) findUnreadFiles(f *Folder) {
	if ld.opts.extraVarFile != "" {
		return
	}
	for _, n := range ld.misnamed {
		path := filepath.Join(ld.dir, n.name)
		if _, read := ld.ev.reads[path]; read && !n.certain ||
			slices.ContainsFunc(ld.opts.VarFiles, func(given string) bool { return sameFile(given, path) }) {
			continue // A function or -var-file reads the file.
		}
		src, err := readConfined(ld.dir, path, ld.ev.lim.FileBytes)
		if err == nil {
			src, _, err = textfile.Decode(src)
		}
		n.rename = suggestedFileName(n, src)
		if n.holdsVars {
			ld.checkUnreadVars(f, n, src, err)
		} else {
			ld.checkUnreadSpec(f, n, src, err)
		}
	}
	if ld.ev.errors == 0 {
		ld.findUnreadInModules(f)
		ld.searchSubfolders(f)
	}
}

// suggestedFileName returns the name under which a misnamed file would be read. If the name leaves the syntax open,
// JSON content selects the JSON suffix.
func suggestedFileName(n *misnamedFile, src []byte) string {
	if n.certain || !isJSON(src) {
		return n.rename
	}
	if n.holdsVars {
		return strings.TrimSuffix(n.rename, VarsSuffix) + VarsJSONSuffix
	}
	return strings.TrimSuffix(n.rename, SpecSuffix) + SpecJSONSuffix
}

func isJSON(src []byte) bool { return bytes.HasPrefix(bytes.TrimSpace(src), []byte("{")) }

// checkUnreadSpec warns of a misnamed spec file, unless it only repeats blocks of the spec.
func (ld *loader) checkUnreadSpec(f *Folder, n *misnamedFile, src []byte, readErr error) {
	b := UnreadFile{File: n.name, Rename: n.rename, Taken: ld.isNameTaken(n)}
	held, whole := ld.listBlocks(n.name, src)
	b.Blocks = ld.undeclaredBlocks(held)
	if len(b.Blocks) == 0 && (!n.certain || readErr == nil && whole && (b.Taken || len(held) > 0)) {
		return
	}
	b.Unclear = n.certain && (readErr != nil || !whole) && len(held) == 0
	f.unread = append(f.unread, b)
	ld.ev.add(&hcl.Diagnostic{Severity: hcl.DiagWarning, Summary: "File not read", Detail: b.warningText()})
}

// undeclaredBlocks returns the addresses in held that the spec doesn't declare.
func (ld *loader) undeclaredBlocks(held []spec.Address) []spec.Address {
	return slices.DeleteFunc(slices.Clone(held), func(a spec.Address) bool {
		return ld.ev.blockAt(a) != nil
	})
}

func (ld *loader) isNameTaken(n *misnamedFile) bool {
	_, err := os.Lstat(filepath.Join(ld.dir, n.rename))
	return err == nil && !sameFile(filepath.Join(ld.dir, n.name), filepath.Join(ld.dir, n.rename))
}

func sameFile(a, b string) bool {
	x, err := os.Stat(a)
	y, err2 := os.Stat(b)
	return errors.Join(err, err2) == nil && os.SameFile(x, y)
}

// maxListedBlocks is how many blocks of a file a message names.
const maxListedBlocks = 5

func (b UnreadFile) warningText() string {
	holds := ""
	if len(b.Blocks) > 0 && !b.Values {
		var names []string
		for _, a := range b.Blocks {
			names = append(names, string(a))
		}
		holds = " It holds " + joinAnd(phrase.Abridge(names, maxListedBlocks, "%d more")) + "."
	}
	if b.Taken {
		return fmt.Sprintf("%s isn't read, because of its name.%s %s is there too: merge both into it, and remove "+
			"the other one.", b.Shown(), holds, b.Rename)
	}
	return fmt.Sprintf("%s isn't read, because of its name.%s If it belongs to the spec, call it %s; if not, "+
		"move it elsewhere.", b.Shown(), holds, b.Rename)
}

// listBlocks returns the addresses of the blocks in an unread file, and whether the whole file parsed.
func (ld *loader) listBlocks(name string, src []byte) (held []spec.Address, whole bool) {
	known := map[spec.Address]bool{}
	add := func(kind, label string) {
		if a := spec.NewAddress(kind, label); (ld.ev.kinds[kind] != nil || kind == spec.ModuleKind) && !known[a] {
			held, known[a] = append(held, a), true
		}
	}
	file, diags := parseUnread(name, src, ld.ev.lim)
	if file != nil && file.Body != nil {
		content, _, _ := file.Body.PartialContent(topSchema())
		for _, block := range content.Blocks {
			if len(block.Labels) == 1 {
				add(block.Type, block.Labels[0])
			}
		}
		whole = !diags.HasErrors()
	}
	if !whole { // More blocks may follow a syntax error, or hide in a word processor's markup.
		for _, parts := range blockHeaderPattern().FindAllSubmatch(src, -1) {
			add(string(parts[1]), string(parts[2]))
		}
	}
	return held, whole
}

var blockHeaderPattern = lazy.Regexp(`\b([a-z_]+)[ \t]+"([^"\n\\]+)"[^\n]*\{`)

// parseUnread parses a file in either syntax. It returns nil if the file exceeds a limit.
func parseUnread(name string, src []byte, lim Limits) (*hcl.File, hcl.Diagnostics) {
	switch {
	case isJSON(src) && scanJSON(src, lim) == nil:
		return json.Parse(src, name)
	case !isJSON(src) && scanExact(src, lim) == nil:
		return hclsyntax.ParseConfig(src, name, hcl.InitialPos)
	}
	return nil, nil
}
