package state

import (
	"iter"
	"time"

	"github.com/novaplan/novaplan/spec"
)

// ConfigBlock is a block of server.hcl that holds for all members, such as the repository or a receiver of
// notifications.
type ConfigBlock struct {
	Text    spec.Secret `json:"text"`    // the block with the content of its files, sealed as a whole
	Summary string      `json:"summary"` // for people; it has no secret
	Member  string      `json:"member"`  // whose file it came from
	Since   time.Time   `json:"since"`
	Version uint64      `json:"version"` // the index of the entry that wrote it
}

// Limits on State.ConfigBlocks.
const (
	// MaxConfigBlocks leaves room for as many receivers as one file may have, and for the other blocks.
	MaxConfigBlocks = MaxReceivers/2 + 3
	// MaxConfigBlockBytes bounds a sealed text, which must fit into one message between members.
	MaxConfigBlockBytes = 32 << 10
)

// SetConfigBlock adds or replaces a ConfigBlock. Without a Text and a Summary it removes one.
type SetConfigBlock struct {
	Name    string      `json:"name"`
	Was     uint64      `json:"was,omitempty"` // the Version that the proposer read; 0 if there was no such block
	Text    spec.Secret `json:"text,omitzero"`
	Summary string      `json:"summary,omitempty"`
	Member  string      `json:"member,omitempty"` // whose file has changed; "" if an admin removes the block
	By      string      `json:"by,omitempty"`
	Request string      `json:"request,omitempty"`
	From    string      `json:"from,omitempty"`
}

func (t *transition) setConfigBlock(c *SetConfigBlock) *Refusal {
	if refused := t.requireLevel(levelDrift); refused != nil {
		return refused
	}
	was, known := t.ConfigBlocks.Get(c.Name)
	event := Event{Kind: "settings", By: c.By, Request: c.Request, From: c.From}
	switch removes := c.Text.IsZero() && c.Summary == ""; {
	case known && c.Was != was.Version, !known && c.Was != 0:
		return refuse(Stale, "the block %s was changed meanwhile", c.Name)
	case removes && !known:
		return refuse(Unknown, "the fleet has no block %s", c.Name)
	case removes:
		t.ConfigBlocks, event.Message = t.ConfigBlocks.Without(c.Name), c.Name+" is removed"
	case c.Name == "" || c.Member == "" || len(c.Text.HMAC) == 0 || len(c.Text.Sealed) == 0:
		return refuse(Invalid, "a block needs a name, a member and a sealed text")
	case len(c.Text.Sealed) > MaxConfigBlockBytes || len(c.Name)+len(c.Summary) > 2*maxNote:
		return refuse(Invalid, "the block %.80s is too large", c.Name)
	case !known && t.ConfigBlocks.Len() >= MaxConfigBlocks:
		return refuse(LimitReached, "the fleet has %d blocks already: remove a notify block", MaxConfigBlocks)
	default:
		t.ConfigBlocks = t.ConfigBlocks.With(c.Name, &ConfigBlock{
			Text: c.Text, Summary: c.Summary, Member: c.Member, Since: t.Time, Version: t.Index,
		})
		event.Message = c.Name + ": " + c.Summary
	}
	t.addEvent(event)
	return nil
}

// ConfigSecrets yields the sealed texts of all ConfigBlocks.
func (st State) ConfigSecrets() iter.Seq[spec.Secret] {
	return func(yield func(spec.Secret) bool) {
		for _, b := range st.ConfigBlocks.All() {
			if !yield(b.Text) {
				return
			}
		}
	}
}

// resealConfigBlocks keeps the versions, because the texts are the same.
func (t *transition) resealConfigBlocks(byHMAC map[string]spec.Secret) {
	for name, old := range t.ConfigBlocks.All() {
		if now, ok := byHMAC[string(old.Text.HMAC)]; ok {
			next := *old
			next.Text = now
			t.ConfigBlocks = t.ConfigBlocks.With(name, &next)
		}
	}
}

// ConfigBlocksOver returns the blocks that hold once an archive has replaced the record of running servers. Theirs
// stay, since their files have not gone back in time. An archive of another cluster adds those that they lack.
func (st State) ConfigBlocksOver(archived State) Map[*ConfigBlock] {
	if st.ClusterID == archived.ClusterID {
		return st.ConfigBlocks
	}
	blocks := archived.ConfigBlocks
	for name, b := range st.ConfigBlocks.All() {
		blocks = blocks.With(name, b)
	}
	return blocks
}
