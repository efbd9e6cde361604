package api

import (
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/api/wire"
)

// searchQuery is a list of terms that must all match. The empty query matches everything.
type searchQuery []searchTerm

type searchTerm struct {
	field   string // "" stands for any field
	text    string // in lower case
	negated bool
}

var searchFields = []string{"name", "address", "ip", "host", "flavor", "image", "state", "label"}

// parseSearch splits text into terms of the form [-][field:]word. A colon after anything but a field's name belongs to
// the word, as in IPv6 and MAC addresses.
func parseSearch(text string) searchQuery {
	var q searchQuery
	for word := range strings.FieldsSeq(strings.ToLower(text)) {
		t := searchTerm{text: word}
		if len(word) > 1 {
			t.text, t.negated = strings.CutPrefix(word, "-")
		}
		if field, rest, ok := strings.Cut(t.text, ":"); ok && slices.Contains(searchFields, field) {
			t.field, t.text = field, rest
		}
		q = append(q, t)
	}
	return q
}

// MatchesInstance reports whether an instance matches all terms.
func (q searchQuery) MatchesInstance(in *wire.Instance) bool {
	return !slices.ContainsFunc(q, func(t searchTerm) bool { return t.isInInstance(in) == t.negated })
}

// MatchesEvent reports whether an event matches all terms.
func (q searchQuery) MatchesEvent(e *wire.HistoryEvent) bool {
	return !slices.ContainsFunc(q, func(t searchTerm) bool {
		return (t.isIn("address", e.Address) || t.isIn("", e.Message, e.By, e.Kind, e.Request)) == t.negated
	})
}

// isIn reports whether the term applies to a field and is part of one of its values.
func (t searchTerm) isIn(field string, values ...string) bool {
	return (t.field == "" || t.field == field) &&
		slices.ContainsFunc(values, func(v string) bool { return strings.Contains(strings.ToLower(v), t.text) })
}

// equals reports whether the term is the whole identifier. Short words such as "db" are part of many UUIDs and MACs.
func (t searchTerm) equals(id string) bool { return t.field == "" && strings.EqualFold(id, t.text) }

func (t searchTerm) isInInstance(in *wire.Instance) bool {
	for key, value := range in.Metadata {
		if t.isIn("label", key+"="+value) {
			return true
		}
	}
	return t.isIn("name", in.Name, in.BootName) || t.isIn("address", in.Address) ||
		t.isIn("host", in.HostName, in.Host) || t.equals(in.Domain) ||
		t.isIn("flavor", in.Flavor) || t.isIn("image", in.Image) || t.isIn("state", in.State) ||
		t.isIn("ip", in.Addresses...) || t.equals(in.UUID) ||
		slices.ContainsFunc(in.GuestAddresses, func(a wire.GuestAddress) bool { return t.isIn("ip", a.IP) }) ||
		slices.ContainsFunc(in.NICs, func(n wire.NIC) bool { return t.equals(n.MAC) })
}
