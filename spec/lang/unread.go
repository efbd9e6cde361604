package lang

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/hashicorp/hcl/v2/json"

	"github.com/novaplan/novaplan/internal/textfile"
	"github.com/novaplan/novaplan/spec"
)

// Beside is a file that was surely meant as part of the spec and isn't read, because of its name or because it is in a
// folder below.
type Beside struct {
	File, Rename string // its name, and the one by which it is read
	Taken        bool   // there is a file of that name, too
	// what it holds and the spec doesn't; for values of variables what there is with them and isn't without
	Blocks  []spec.Address
	Rebuilt []spec.Address // instances that have another image with its values
	Values  bool           // it gives values to variables
	Chosen  bool           // its name is one for -var-file
	Unclear bool           // it can't be read, so nobody knows what it holds
}

// Below reports whether the file is in a folder below that of the spec.
func (b Beside) Below() bool { return filepath.Base(b.File) != b.File }

// Beside returns the files that were surely meant and aren't read.
func (f *Folder) Beside() []Beside { return f.beside }

// Shown returns the file's name as a message has it: in quotes when it ends in a space or has something in it that
// nobody sees.
func (b Beside) Shown() string {
	if strings.TrimSpace(b.File) != b.File ||
		strings.ContainsFunc(b.File, func(r rune) bool { return unicode.Is(unicode.Cf, r) }) {
		return strconv.QuoteToASCII(b.File)
	}
	return b.File
}

// lookBeside names the files that were surely meant, before anybody takes what they hold for removed. A copy of what
// the spec says anyway isn't worth a word.
func (ld *loader) lookBeside(f *Folder) {
	if ld.opts.also != "" {
		return
	}
	for _, n := range ld.besides {
		path := filepath.Join(ld.dir, n.name)
		if _, read := ld.ev.reads[path]; read && !n.sure ||
			slices.ContainsFunc(ld.opts.VarFiles, func(given string) bool { return sameFile(given, path) }) {
			continue // it is read in another way
		}
		src, err := readConfined(ld.dir, path, ld.ev.lim.FileBytes)
		if err == nil {
			src, _, err = textfile.Decode(src)
		}
		if n.rename = renamed(n, src); n.values {
			ld.valuesBeside(f, n, src, err == nil)
		} else {
			ld.blocksBeside(f, n, src, err == nil)
		}
	}
	if ld.ev.errors == 0 {
		ld.lookBelow(f)
	}
}

// renamed returns the name for a file that is only near to one: what is JSON has another ending.
func renamed(n *nearby, src []byte) string {
	if n.sure || !isJSON(src) {
		return n.rename
	}
	if n.values {
		return strings.TrimSuffix(n.rename, VarsSuffix) + VarsJSONSuffix
	}
	return strings.TrimSuffix(n.rename, SpecSuffix) + SpecJSONSuffix
}

func isJSON(src []byte) bool { return bytes.HasPrefix(bytes.TrimSpace(src), []byte("{")) }

func (ld *loader) blocksBeside(f *Folder, n *nearby, src []byte, readable bool) {
	b := Beside{File: n.name, Rename: n.rename, Taken: ld.taken(n)}
	held, whole := ld.blocksOf(n.name, src)
	b.Blocks = ld.missingOf(held)
	if len(b.Blocks) == 0 && (!n.sure || readable && whole && (b.Taken || len(held) > 0)) {
		return
	}
	b.Unclear = n.sure && (!readable || !whole) && len(held) == 0
	f.beside = append(f.beside, b)
	ld.ev.add(&hcl.Diagnostic{Severity: hcl.DiagWarning, Summary: "File not read", Detail: b.text()})
}

// missingOf returns which of the blocks the spec doesn't have.
func (ld *loader) missingOf(held []spec.Address) []spec.Address {
	return slices.DeleteFunc(slices.Clone(held), func(a spec.Address) bool {
		return ld.ev.kinds[a.Kind()].byLabel[a.Label()] != nil
	})
}

func (ld *loader) taken(n *nearby) bool {
	_, err := os.Lstat(filepath.Join(ld.dir, n.rename))
	return err == nil && !sameFile(filepath.Join(ld.dir, n.name), filepath.Join(ld.dir, n.rename))
}

func sameFile(a, b string) bool {
	x, err := os.Stat(a)
	y, err2 := os.Stat(b)
	return errors.Join(err, err2) == nil && os.SameFile(x, y)
}

// listedBlocks is how many blocks of a file a message names.
const listedBlocks = 5

func (b Beside) text() string {
	holds := ""
	if n := len(b.Blocks); n > 0 && !b.Values {
		var names []string
		for _, a := range b.Blocks[:min(n, listedBlocks)] {
			names = append(names, string(a))
		}
		if n > listedBlocks {
			names = append(names, fmt.Sprintf("%d more", n-listedBlocks))
		}
		holds = " It holds " + allOf(names) + "."
	}
	if b.Taken {
		return fmt.Sprintf("%s isn't read, because of its name.%s %s is there too: keep in it what is right of both, "+
			"and remove the other one.", b.Shown(), holds, b.Rename)
	}
	return fmt.Sprintf("%s isn't read, because of its name.%s If it belongs to the spec, call it %s; if not, "+
		"move it elsewhere.", b.Shown(), holds, b.Rename)
}

// blocksOf returns the addresses of the blocks in a file that isn't part of the spec. whole says that all of it
// could be read.
func (ld *loader) blocksOf(name string, src []byte) (held []spec.Address, whole bool) {
	known := map[spec.Address]bool{}
	add := func(kind, label string) {
		if a := spec.NewAddress(kind, label); ld.ev.kinds[kind] != nil && !known[a] {
			held, known[a] = append(held, a), true
		}
	}
	file, diags := parseBeside(name, src, ld.ev.lim)
	if file != nil && file.Body != nil {
		content, _, _ := file.Body.PartialContent(topSchema())
		for _, block := range content.Blocks {
			if len(block.Labels) == 1 {
				add(block.Type, block.Labels[0])
			}
		}
		whole = !diags.HasErrors()
	}
	if !whole { // there may be more behind a mistake, or between the marks of a word processor
		for _, parts := range blockHead.FindAllSubmatch(src, -1) {
			add(string(parts[1]), string(parts[2]))
		}
	}
	return held, whole
}

var blockHead = regexp.MustCompile(`\b([a-z_]+)[ \t]+"([^"\n\\]+)"[^\n]*\{`)

// parseBeside reads a file within the limits. It returns nil for one that exceeds them.
func parseBeside(name string, src []byte, lim Limits) (*hcl.File, hcl.Diagnostics) {
	switch {
	case isJSON(src) && scanJSON(src, lim) == nil:
		return json.Parse(src, name)
	case !isJSON(src) && scanExact(src, lim) == nil:
		return hclsyntax.ParseConfig(src, name, hcl.InitialPos)
	}
	return nil, nil
}
