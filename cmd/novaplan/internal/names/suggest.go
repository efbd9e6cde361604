package names

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/spec"
)

// maxListed limits the guests that a message lists.
const maxListed = 10

// maxTypos is how many characters of a suggestion may differ from the word.
const maxTypos = 2

// choices returns an error that lists entries.
func (d *Directory) choices(word, message string, entries []*Entry) error {
	e := &wire.Error{Code: wire.CodeInvalid, Message: message + ":"}
	for _, entry := range entries[:min(len(entries), maxListed)] {
		e.Detail = append(e.Detail, fmt.Sprintf("%s  %s", d.asTyped(word, entry.at()), entry.describe(word)))
	}
	if more := len(entries) - maxListed; more > 0 {
		e.Detail = append(e.Detail, fmt.Sprintf("and %d more, which `novaplan status` lists.", more))
	}
	return e
}

// describe returns an entry's name, and says why a word fits it if that doesn't show.
func (e *Entry) describe(word string) string {
	switch word = localWord(word); {
	case e.origin == inPast:
		return strings.TrimSpace(e.Name + " (in the past)")
	case e.origin == inFiles:
		return e.Name + " (only in the files)"
	case word == e.Name:
	case word == e.BootName:
		return fmt.Sprintf("%s (booted as %s)", e.Name, word)
	case word == e.Domain:
		return fmt.Sprintf("%s (its domain is %s)", e.Name, word)
	case e.planned != "" && (e.planned != e.Address || e.plannedName != e.Name):
		return fmt.Sprintf("%s (the files make it %s, named %s)", e.Name, e.planned.Local(), e.plannedName)
	}
	return e.Name
}

// Unknown returns the error for a word that stands for nothing, with what may be meant.
func (r *Resolver) Unknown(word string) *wire.Error {
	e := &wire.Error{Code: wire.CodeNotFound, Message: fmt.Sprintf("no guest is named %q", word)}
	if a, err := ParseAddress(word); err == nil && a.Kind() == spec.ModuleKind {
		e.Message = fmt.Sprintf("there is no guest in %s", a)
	} else if IsAddress(word) {
		e.Message = "there is no " + word
	}
	var best []string
	least := maxTypos
	if r.read() == nil {
		for _, entry := range r.known.Entries {
			for _, c := range r.known.candidates(word, entry) {
				if c.distance < least {
					best, least = nil, c.distance
				}
				if c.distance == least && len(best) <= maxListed && !slices.Contains(best, c.text) {
					best = append(best, c.text)
				}
			}
		}
	}
	if len(best) > 0 && len(best) <= maxListed {
		e.Detail = append(e.Detail, "Did you mean "+strings.Join(best, " or ")+"?")
	} else {
		e.Detail = append(e.Detail, "`novaplan status` lists the guests with their names.")
	}
	return e
}

// candidate is a suggestion, and how far it is from the word.
type candidate struct {
	text     string
	distance int
}

// candidates returns what a word may have meant of an entry: the guest, its block, or a module around it.
func (d *Directory) candidates(word string, e Entry) (all []candidate) {
	e.Address = e.at()
	if e.Address.Kind() != "instance" {
		return nil
	}
	typed := strings.ToLower(string(spec.Address(cli.RequoteKey(word)).Local()))
	offer := func(a spec.Address, note string, spellings ...string) {
		least := maxTypos + 1
		for _, s := range spellings {
			if n := phrase.Typos(typed, strings.ToLower(s)); n <= (len(typed)-1)/2 {
				least = min(least, n)
			}
		}
		if least == 0 || least <= maxTypos && d.sees(word, &e) { // Of another stack, only a guest of that very name.
			all = append(all, candidate{string(d.asTyped(word, a)) + note, least})
		}
	}
	spellings := append([]string{e.Address.Short(), string(e.Address.Local())}, e.IPs...)
	spellings = append(spellings, e.names()...)
	if strings.HasPrefix(typed, strings.ToLower(e.Name)+".") { // It has a domain.
		spellings = append(spellings, typed)
	}
	if e.Address.Module() != "" {
		spellings = append(spellings, string(e.Address.Relative()))
	}
	offer(e.Address, " ("+cmp.Or(e.Name, "gone")+")", spellings...)
	if block := e.Address.Block(); block != e.Address {
		offer(block, " (all its guests)", block.Label(), block.Short(), string(block.Local()))
	}
	for module := range e.Address.Modules() {
		offer(module, " (all its guests)", module.Short(), string(module.Local()))
	}
	return all
}
