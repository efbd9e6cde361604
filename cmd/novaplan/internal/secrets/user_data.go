package secrets

import (
	"cmp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/seal"
	"github.com/novaplan/novaplan/internal/lazy"
	"github.com/novaplan/novaplan/internal/textdiff"
	"github.com/novaplan/novaplan/spec"
)

// WithUserData returns a copy of a plan in which edited user data is compared by line, if this machine has the
// cluster's key. The copy is for display: it must not be saved or sent. was is the applied spec.
func WithUserData(p *wire.Plan, was *spec.Index, proposed *spec.Spec, cluster string) *wire.Plan {
	isEdited := func(c wire.Change) bool {
		return slices.ContainsFunc(c.Attributes, func(a wire.Attribute) bool { return a.Name == "user_data" })
	}
	if !slices.ContainsFunc(p.Changes, isEdited) {
		return p
	}
	key, err := seal.Load(cluster)
	if err != nil {
		key = PreviewKey() // It has sealed the fleet's first user data, and opens nothing else.
	}
	shown, is := *p, spec.NewIndex(proposed)
	shown.Changes = slices.Clone(p.Changes)
	formerly, known := map[string]string{}, map[[4]string][]string{}
	for _, c := range p.Changes {
		if len(c.Attributes) > 0 && c.Attributes[0].Name == "address" {
			formerly[c.Address] = c.Attributes[0].Old
		}
	}
	for i, c := range p.Changes {
		old := was.Instances[spec.Address(cmp.Or(formerly[c.Address], c.Address))]
		now := is.Instances[spec.Address(c.Address)]
		if old == nil || now == nil || !isEdited(c) {
			continue
		}
		pair := [4]string{string(old.UserData.HMAC), old.UserData.Public, string(now.UserData.HMAC), now.UserData.Public}
		if _, done := known[pair]; !done {
			known[pair] = compareTexts(key, old.UserData, now.UserData)
		}
		if lines := known[pair]; len(lines) > 0 {
			shown.Changes[i].Texts = append(slices.Clip(c.Texts), wire.TextDiff{Name: "user_data", Lines: lines})
		}
	}
	return &shown
}

// compareTexts returns the masked lines in which two secrets differ, or nil if one of them can't be read as text.
func compareTexts(key *seal.Key, old, now spec.Secret) []string {
	before, errBefore := key.Open(old)
	after, errAfter := key.Open(now)
	if errBefore != nil || errAfter != nil || !utf8.ValidString(before) || !utf8.ValidString(after) {
		return nil
	}
	return textdiff.Masked(before, after, maskLines(before, old), maskLines(after, now))
}

// Users also write secrets into their files without declaring them sensitive. These patterns find the usual ones.
var (
	secretWord = lazy.Regexp(`(?i)pass|pwd|secret|token|credential|private|bearer|psk|key\b|auth(\b|_|orization)`)
	secretText = lazy.Regexp(`[A-Za-z0-9+=]{24}|^\s*[A-Za-z0-9+/=]{40,}\s*$|://[^/\s]*@|\$\w{1,2}\$`)
	publicKey  = lazy.Regexp(`^[\s"'-]*(ssh|ecdsa|sk)-\S+ AAAA`)
	assignment = lazy.Regexp(`^[\s-]*"?[\w.-]+"?(: |=)`)
)

// maskLines returns the lines of a text as a plan may show them.
func maskLines(text string, s spec.Secret) []string {
	lines := strings.Split(text, "\n")
	secretIndent, inPEM := -1, false // The lines that are nested in one with a secretWord are masked too.
	for i, line := range lines {
		indent := len(line) - len(strings.TrimLeft(line, " \t-"))
		if strings.TrimSpace(line) == "" {
			continue
		}
		if indent <= secretIndent {
			secretIndent = -1
		}
		nested := secretIndent >= 0 || inPEM
		if !nested && secretWord().MatchString(line) {
			secretIndent = indent
		}
		inPEM = strings.Contains(line, "-----BEGIN") || inPEM && !strings.Contains(line, "-----END")
		if nested || secretIndent >= 0 || !s.IsPublic(i) ||
			secretText().MatchString(line) && !publicKey().MatchString(line) {
			lines[i] = "(sensitive)"
			if name := assignment().FindString(line); !nested && s.IsPublic(i) && secretWord().MatchString(name) {
				lines[i] = name + lines[i]
			}
		}
	}
	return lines
}
