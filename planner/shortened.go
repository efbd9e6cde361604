package planner

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/spec"
)

// Machines of a list may be known only by a text that has their place in it too, or the whole list. When an element
// leaves, that text changes for those that stay, and nothing shows which one left.

// blind reports whether nothing tells the machines of a list apart but a text of each one's own, which has changed.
func blind(old, fresh []element) bool {
	if len(old) == 0 || len(fresh) == 0 || old[0].in == nil {
		return false
	}
	p := &pairing{old: old, fresh: fresh, loses: true}
	if len(p.telling()) > 0 {
		return false
	}
	userData := func(e *element) string { return string(e.in.UserData.HMAC) }
	metadata := func(e *element) string { return fmt.Sprint(pairsOf(e.in.Metadata)) }
	return slices.ContainsFunc([]mark{userData, metadata}, func(text mark) bool {
		had := alone(old, text)
		unknown := func(e element) bool { _, known := had[text(&e)]; return !known }
		return len(had) == len(old) && slices.ContainsFunc(fresh, unknown)
	})
}

// pairBlind pairs the places in old and fresh of a shortened list that is blind. Where removed blocks say which
// machines leave, the others close up.
func (l *suspect) pairBlind(old, fresh []int) {
	if len(old) > len(fresh) {
		l.doubts = append(l.doubts, doubt{old: old, fresh: fresh, shortened: true})
		return
	}
	for n := range old {
		l.take(fresh[n], old[n])
	}
}

// whichLeft refuses a list of which nobody has said which machines leave it.
func (c *computation) whichLeft(m *match, d doubt) {
	now := &m.fresh[d.fresh[0]]
	msg := Message{Code: CodeListShifted, Address: now.address.Block(), Source: now.source, Blocks: true,
		Summary: fmt.Sprintf(
			"%s is shorter and the user data or metadata of those that stay changed: nothing tells which machine left",
			now.address.Block()),
		Detail: []string{"Name each one that is to go by the address that it has now; those behind it close up:", ""}}
	msg.Detail = append(msg.Detail, removedLines(now.address.Block()+spec.Address("[N]"))...)
	msg.Detail = append(msg.Detail, "", "Such a block counts once: delete it after the apply. "+
		"With a name for each machine, none is needed to tell them apart.")
	c.fail(msg)
}
