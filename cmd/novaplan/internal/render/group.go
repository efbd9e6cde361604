package render

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/phrase"
)

// group is a set of equivalent changes that are shown as one row.
type group struct {
	sign    sign
	block   string
	mixed   bool // the rows are of several blocks
	rows    []*wire.Change
	details []string // common to all rows
}

// groupKey is equal for changes that can be merged. Moves are merged by source host, other changes by block.
type groupKey struct {
	rank                          int
	action, subject, reason, text string
	notes                         string
	interrupts                    bool
}

// groupChanges collapses changes and puts them in the order of a plan.
func groupChanges(changes []wire.Change, o Options) []*group {
	var out []*group
	at := make(map[groupKey]*group, 16)
	for i := range changes {
		c := &changes[i]
		s := signOf(c)
		block, key := splitAddress(c.Address)
		// Each image has its own size, and each restore its own backup.
		alike := key != "" && !isImageChange(c) && !isRestoreElsewhere(c) || isMove(c)
		k := groupKey{rank: s.rank, action: c.Action, subject: block, reason: c.Reason.Message, text: attributesText(c)}
		k.notes, k.interrupts = notesKey(c), c.Interrupts
		switch {
		case isMove(c): // Its first detail has the kind and size, and any others have consequences.
			k.subject, k.text = c.From, strings.Join(c.Details[min(1, len(c.Details)):], "\n")
		case c.Action == "revert-rebuild":
			k.text += s.word
		case c.Reason.Code == "new":
			facts := c.KnownFacts()
			k.text = facts.Flavor + fmt.Sprint(facts.Undeletable)
		case isBackupEdit(c): // One edit of the stack's block reaches all its instances.
			k.subject, alike = kindOf(c.Address), true
		case renamedFrom(c) != "":
			k.text, alike = oldBlock(c)
			k.reason = ""
		}
		if g := at[k]; g != nil && !o.Wide && alike {
			g.rows, g.mixed = append(g.rows, c), g.mixed || block != g.block
			g.details = intersect(g.details, c.Details)
			continue
		}
		g := &group{sign: s, block: block, rows: []*wire.Change{c}, details: c.Details}
		out = append(out, g)
		if alike {
			at[k] = g
		}
	}
	slices.SortStableFunc(out, func(a, b *group) int { return a.sign.rank - b.sign.rank })
	return out
}

func isBackupEdit(c *wire.Change) bool {
	return c.Action == "update" && len(c.Attributes) > 0 && !slices.ContainsFunc(c.Attributes,
		func(a wire.Attribute) bool { return !strings.HasPrefix(a.Name+".", "backup.") })
}

// addresses names the first few rows.
func (g *group) addresses() string {
	var names []string
	for _, c := range g.rows {
		names = append(names, c.Address)
	}
	return phrase.List(names, 3)
}

func isMove(c *wire.Change) bool {
	return c.Action == "live-migrate" || c.Action == "cold-migrate" || c.Action == "evacuate" ||
		c.Action == "rebuild-elsewhere"
}

// isRestoreElsewhere reports whether a change restores an instance of a dead host on another.
func isRestoreElsewhere(c *wire.Change) bool {
	return c.Action == "restore-backup" && c.To != "" && c.To != c.From
}

// intersect returns the elements of a that are also in b.
func intersect(a, b []string) []string {
	return slices.DeleteFunc(slices.Clone(a), func(d string) bool { return !slices.Contains(b, d) })
}

// label is the address shown for the group: instance.web[*] for several.
func (g *group) label() string {
	if len(g.rows) == 1 {
		return g.rows[0].Address
	}
	if g.mixed {
		return Count(len(g.rows), kindOf(g.block))
	}
	return g.block + "[*]"
}

// attributesText formats the changed attributes: "flavor m1.small -> m1.medium, ram 2 -> 4 GiB".
func attributesText(c *wire.Change) string {
	if len(c.Attributes) == 0 {
		return ""
	}
	parts := make([]string, len(c.Attributes))
	for i, a := range c.Attributes {
		switch {
		case slices.ContainsFunc(c.Texts, func(text wire.TextDiff) bool { return text.Name == a.Name }):
			parts[i] = a.Name + " changed"
		case c.Reason.Code == "block-added", c.Reason.Code == "block-removed":
			parts[i] = a.Name + " " + a.Old + a.New
		default:
			parts[i] = a.Name + " " + cmp.Or(a.Old, "none") + " -> " + cmp.Or(a.New, "none")
		}
	}
	return strings.Join(parts, ", ")
}
