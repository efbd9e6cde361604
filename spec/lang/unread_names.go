package lang

import (
	"slices"
	"strings"
	"unicode"

	"github.com/novaplan/novaplan/internal/lazy"
)

// misnamedFile is a file whose name resembles that of a spec or variable file.
type misnamedFile struct {
	name       string
	rename     string // the name under which the file would be read
	certain    bool   // the name alone shows the intent; otherwise the content decides
	holdsVars  bool   // the file holds variable values rather than blocks
	forVarFile bool   // the name suits -var-file, so the file may be left out on purpose
}

// classifyMisnamed guesses what a misnamed file was meant to be. It returns nil for files that are read, unrelated
// names, backups (.bak, .orig) and disabled files (.off, .disabled).
func classifyMisnamed(name string) *misnamedFile {
	if isIgnoredFile(name) || hasSpecName(name) {
		return nil
	}
	if as := intendedFileName(name); as != "" {
		return &misnamedFile{
			name:      name,
			rename:    as,
			certain:   true,
			holdsVars: strings.HasSuffix(as, VarsSuffix) || strings.HasSuffix(as, VarsJSONSuffix),
		}
	}
	plain := cleanFileName(name)
	if parts := varsNamePattern().FindStringSubmatch(plain); parts != nil && !isExcludedName(parts[1]) {
		return &misnamedFile{
			name:       name,
			rename:     parts[1] + VarsSuffix,
			holdsVars:  true,
			forVarFile: strings.EqualFold(plain, parts[1]+".npvars"),
		}
	}
	if parts := specNamePattern().FindStringSubmatch(plain); parts != nil && !isExcludedName(parts[1]) {
		return &misnamedFile{name: name, rename: parts[1] + SpecSuffix}
	}
	return nil
}

// These patterns match wrong suffixes of spec and variable files: typing errors, and Terraform's suffixes.
var (
	specNamePattern = lazy.Regexp(`(?i)^(.+?)(?:[._ -]+(?:np|pn|nphcl|hcl\w?|hlc|hc|tf|json))+$`)
	varsNamePattern = lazy.Regexp(`(?i)^(.+?)(?:[._ -]+auto)?[._ -]+(?:np|pn|tf)vars?(?:\.(?:hcl|json))?$`)
)

// excludingWords are the words with which people name files and folders that aren't meant to be read.
var excludingWords = []string{
	"old", "off", "disabled", "unused", "removed", "retired", "deleted", "trash", "attic", "archive", "archived", "bak",
	"backup", "backups",
	"orig", "save", "saved", "example", "examples", "sample", "samples", "template", "templates", "doc", "docs", "test",
	"tests", "testdata",
}

// isExcludedName reports whether a part of the name after its first dot is one of excludingWords.
func isExcludedName(stem string) bool {
	words := strings.Split(strings.ToLower(stem), ".")
	return slices.ContainsFunc(words[1:], func(word string) bool { return slices.Contains(excludingWords, word) })
}

// copyMarkPattern matches the text that file managers and browsers add to the name of a duplicate, before or after its
// extension: "web.np (1).hcl".
var copyMarkPattern = lazy.Regexp(
	`(?i)(\s*\(\d+\)|\s*\([^()]*(?:copy|kopie|copie|copia|kopia|kopi|cópia)[^()]*\)|` +
		`\s+-\s+(?:copy|kopie|copie|copia|kopia|kopi|cópia)(?:\s*\(\d+\))?|\s+copy(?:\s+\d+)?|\s+\d+)(\.\w+)?$`)

// cleanFileName strips the invisible characters, extra extensions and copy marks that programs add to a file name.
func cleanFileName(name string) string {
	plain := strings.TrimRight(strings.Map(func(r rune) rune {
		if unicode.Is(unicode.Cf, r) {
			return -1
		}
		return r
	}, name), " .\u00a0")
	for _, ending := range []string{".txt", ".text", ".rtf"} { // Notepad and TextEdit add these; Explorer hides them.
		if len(plain) > len(ending) && strings.EqualFold(plain[len(plain)-len(ending):], ending) {
			plain = plain[:len(plain)-len(ending)]
		}
	}
	return copyMarkPattern().ReplaceAllString(plain, "$2")
}

// intendedFileName returns the correct name of a spec or variable file whose name a program has altered, and "" for any
// other file.
func intendedFileName(name string) string {
	if isIgnoredFile(name) || hasSpecName(name) {
		return ""
	}
	plain := cleanFileName(name)
	for _, suffix := range []string{VarsJSONSuffix, SpecSuffix, SpecJSONSuffix, VarsSuffix} {
		if stem := len(plain) - len(suffix); stem > 0 && strings.EqualFold(plain[stem:], suffix) {
			return plain[:stem] + suffix
		}
	}
	return ""
}

func hasSpecName(name string) bool {
	return slices.ContainsFunc([]string{SpecSuffix, SpecJSONSuffix, VarsSuffix, VarsJSONSuffix}, func(s string) bool {
		return strings.HasSuffix(name, s)
	})
}
