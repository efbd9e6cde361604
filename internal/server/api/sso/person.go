package sso

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
)

// maxName is the longest name of a token, in bytes.
const maxName = 128

// Person is somebody that the provider has vouched for.
type Person struct {
	ID     string       // a digest of the issuer and the subject, which stays when the name changes
	Name   string       // printable, for the history
	Grants []wire.Grant // the highest role in each stack, sorted by stack
	groups string       // describes the claim, for a refusal
}

// claims are the provider's OIDC claims about a person.
type claims map[string]any

func (c claims) text(name string) string {
	text, _ := c[name].(string)
	return text
}

// list returns the strings of a claim. Some providers send a list of one as a plain string.
func (c claims) list(name string) (texts []string) {
	values, _ := c[name].([]any)
	for _, v := range append(values, c[name]) {
		if text, ok := v.(string); ok {
			texts = append(texts, text)
		}
	}
	return texts
}

func (c *Config) nameClaim() string   { return cmp.Or(c.NameClaim, "email") }
func (c *Config) groupsClaim() string { return cmp.Or(c.GroupsClaim, "groups") }

func (c *Config) needsMore(known claims) bool {
	return known[c.nameClaim()] == nil || known[c.groupsClaim()] == nil
}

func (c *Config) personOf(known claims) *Person {
	groups := known.list(c.groupsClaim())
	p := &Person{
		ID:     derive(c.Issuer, known.text("sub"))[:32],
		groups: fmt.Sprintf("The provider's claim %q has %.500s.", c.groupsClaim(), fmt.Sprintf("%q", groups)),
	}
	name := known.text(c.nameClaim())
	if c.nameClaim() == "email" && fmt.Sprint(known["email_verified"]) == "false" {
		name = "" // It may be somebody else's.
	}
	names := []string{name, known.text("sub"), p.ID}
	p.Name = names[slices.IndexFunc(names, isName)]

	best := map[string]wire.Grant{}
	for _, group := range groups {
		for _, g := range c.Groups[group] {
			if !state.Role(best[g.Stack].Role).Includes(state.Role(g.Role)) {
				best[g.Stack] = g
			}
		}
	}
	p.Grants = slices.SortedFunc(maps.Values(best), func(a, b wire.Grant) int { return cmp.Compare(a.Stack, b.Stack) })
	return p
}

func isName(s string) bool {
	return s != "" && len(s) <= maxName && !strings.ContainsFunc(s, func(r rune) bool { return !unicode.IsPrint(r) })
}

// Choose returns the person's role in a stack, where "" is the whole fleet. For nil it returns the first role.
func (p *Person) Choose(stack *string) (wire.Grant, error) {
	if len(p.Grants) == 0 {
		return wire.Grant{}, &wire.Error{
			Code: wire.CodeForbidden, Message: p.Name + " is in no group that has a role here",
			Detail: []string{p.groups, "An admin gives roles with group blocks, in the oidc block of server.hcl."},
		}
	}
	var others []string
	for _, g := range p.Grants {
		if stack == nil || *stack == g.Stack {
			return g, nil
		}
		others = append(others, g.String())
	}
	return wire.Grant{}, &wire.Error{
		Code: wire.CodeForbidden, Message: p.Name + " can log in only as " + strings.Join(others, ", or "),
	}
}
