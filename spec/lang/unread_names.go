package lang

import (
	"regexp"
	"slices"
	"strings"
	"unicode"
)

// nearby is a file of a folder whose name is like one that is read.
type nearby struct {
	name   string
	rename string // the name by which it is read, if it is what it looks like
	sure   bool   // its name says what it is; else what it holds does
	values bool   // of variables, else blocks
	chosen bool   // a name for -var-file: who leaves that out may mean it
}

// nearTo returns what a file was probably meant as; nil when it is read, or nothing is like it. Backups (.bak, .orig)
// and what somebody put aside (.off, .disabled) aren't.
func nearTo(name string) *nearby {
	if ignoredFile(name) || hasSpecName(name) {
		return nil
	}
	if as := meantAs(name); as != "" {
		return &nearby{
			name: name, rename: as, sure: true, values: strings.HasSuffix(as, VarsSuffix) ||
				strings.HasSuffix(as, VarsJSONSuffix),
		}
	}
	plain := plainName(name)
	if parts := valuesName.FindStringSubmatch(plain); parts != nil && !setAside(parts[1]) {
		return &nearby{
			name: name, rename: parts[1] + VarsSuffix, values: true,
			chosen: strings.EqualFold(plain, parts[1]+".npvars"),
		}
	}
	if parts := specName.FindStringSubmatch(plain); parts != nil && !setAside(parts[1]) {
		return &nearby{name: name, rename: parts[1] + SpecSuffix}
	}
	return nil
}

// The endings of names that people give to what they mean as a spec or its values: typing errors, and Terraform's.
var (
	specName   = regexp.MustCompile(`(?i)^(.+?)(?:[._ -]+(?:np|pn|nphcl|hcl\w?|hlc|hc|tf|json))+$`)
	valuesName = regexp.MustCompile(`(?i)^(.+?)(?:[._ -]+auto)?[._ -]+(?:np|pn|tf)vars?(?:\.(?:hcl|json))?$`)
)

// asideWords are what people write into the names of what isn't to be read, or isn't there to be read.
var asideWords = []string{
	"old", "off", "disabled", "unused", "removed", "retired", "deleted", "trash", "attic", "archive", "archived", "bak",
	"backup", "backups",
	"orig", "save", "saved", "example", "examples", "sample", "samples", "template", "templates", "doc", "docs", "test",
	"tests", "testdata",
}

// setAside reports whether one of the words behind the first dot of a name says that the file isn't to be read.
func setAside(stem string) bool {
	words := strings.Split(strings.ToLower(stem), ".")
	return slices.ContainsFunc(words[1:], func(word string) bool { return slices.Contains(asideWords, word) })
}

// copyMarks are what Windows, browsers, macOS and Linux put before the last ending of a second copy, or behind it:
// web.np (1).hcl.
var copyMarks = regexp.MustCompile(`(?i)(\s*\(\d+\)|\s*\([^()]*(?:copy|kopie|copie|copia|kopia|kopi|cópia)[^()]*\)|` +
	`\s+-\s+(?:copy|kopie|copie|copia|kopia|kopi|cópia)(?:\s*\(\d+\))?|\s+copy(?:\s+\d+)?|\s+\d+)(\.\w+)?$`)

// plainName returns a name without what programs add to it.
func plainName(name string) string {
	plain := strings.TrimRight(strings.Map(func(r rune) rune {
		if unicode.Is(unicode.Cf, r) {
			return -1
		}
		return r
	}, name), " .\u00a0")
	for _, ending := range []string{".txt", ".text", ".rtf"} { // of Notepad, where Explorer hides it, and of TextEdit
		if len(plain) > len(ending) && strings.EqualFold(plain[len(plain)-len(ending):], ending) {
			plain = plain[:len(plain)-len(ending)]
		}
	}
	return copyMarks.ReplaceAllString(plain, "$2")
}

// meantAs returns the name by which a file would be read whose name is one of a spec but for what programs add to it;
// "" for others.
func meantAs(name string) string {
	if ignoredFile(name) || hasSpecName(name) {
		return ""
	}
	plain := plainName(name)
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
