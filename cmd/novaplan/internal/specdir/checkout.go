package specdir

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/lazy"
)

// Checkout is the provenance of a spec's files, with the place where git can be asked about their history.
type Checkout struct {
	wire.Provenance
	Dir string

	trouble string // why git can't read the commit or its history, or ""
}

// The limits of a provenance.
const (
	maxAncestors = 50
	abbreviation = 12  // digits of an ancestor's hash
	maxText      = 200 // characters of a subject or an author
)

// NewCheckout describes a result of Commit, which may be "". What git can't tell stays empty.
func NewCheckout(dir, commit string) Checkout {
	c := Checkout{Dir: dir, Provenance: wire.Provenance{Commit: commit}}
	hash := hashOf(commit)
	if hash == "" {
		return c
	}
	object, unread := c.git("cat-file", "commit", hash)
	header, message, _ := strings.Cut(object, "\n\n")
	subject, _, _ := strings.Cut(strings.TrimSpace(message), "\n")
	c.Subject = shorten(strings.TrimSpace(subject))
	var ancestors []string
	for line := range strings.Lines(header) {
		key, value, _ := strings.Cut(strings.TrimSuffix(line, "\n"), " ")
		person, when, _ := strings.Cut(value, "> ")
		switch key {
		case "parent": // A shallow clone has these only here.
			ancestors = append(ancestors, value)
		case "author":
			c.Author = shorten(person + ">")
		case "committer":
			when, _, _ = strings.Cut(when, " ")
			if seconds, err := strconv.ParseUint(when, 10, 33); err == nil {
				c.Committed = time.Unix(int64(seconds), 0).UTC()
			}
		}
	}
	listed, err := c.git("rev-list", "--skip=1", "--max-count="+strconv.Itoa(maxAncestors), hash, "--")
	if err = cmp.Or(unread, err); err != nil {
		c.trouble = err.Error()
	}
	var short []string
	for _, ancestor := range append(ancestors, strings.Fields(listed)...) {
		if s := abbreviate(ancestor); len(short) < maxAncestors && !slices.Contains(short, s) {
			short = append(short, s)
		}
	}
	c.Ancestors = strings.Join(short, " ")
	return c
}

func shorten(text string) string {
	if short := fmt.Sprintf("%.*s", maxText, text); short != text {
		text = short + "…"
	}
	return strings.ToValidUTF8(text, "?")
}

func abbreviate(hash string) string { return hash[:min(len(hash), abbreviation)] }

var hashPattern = lazy.Regexp(`^[0-9a-f]{40,64}$`)

// hashOf returns the hash in a result of Commit. It returns "" for anything else, since API clients may record any text.
func hashOf(commit string) string {
	return hashPattern().FindString(strings.TrimSuffix(commit, editedSuffix))
}

// git asks git about the history. A partial clone must not fetch what it lacks.
func (c *Checkout) git(args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), gitTimeout)
	defer cancel()
	return askGit(ctx, c.Dir, append([]string{"--no-replace-objects", "-c", "protocol.allow=never"}, args...)...)
}

// relation is the place of a checkout's commit relative to another.
type relation int

const (
	unknown relation = iota // the clone is shallow, or git can't be asked
	same
	newer   // it descends from the other
	older   // the other descends from it
	lacking // it doesn't descend from the other, which has diverged or was never fetched
)

func (c *Checkout) relate(other wire.Provenance) relation {
	ours, theirs := hashOf(c.Commit), hashOf(other.Commit)
	isAncestor := func(a, b string) bool {
		_, err := c.git("merge-base", "--is-ancestor", a, b)
		return err == nil
	}
	switch {
	case ours == "" || theirs == "":
		return unknown
	case ours == theirs:
		return same
	case c.hasAncestor(theirs):
		return newer
	case (&Checkout{Provenance: other}).hasAncestor(ours):
		return older
	case isAncestor(theirs, ours):
		return newer
	case isAncestor(ours, theirs):
		return older
	}
	if out, err := c.git("rev-parse", "--is-shallow-repository", ours+"^{commit}"); err == nil &&
		strings.HasPrefix(out, "false") {
		return lacking
	}
	return unknown
}

func (c *Checkout) hasAncestor(hash string) bool {
	return strings.Contains(c.Ancestors, abbreviate(hash))
}
