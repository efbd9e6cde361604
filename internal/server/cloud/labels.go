package cloud

import (
	"cmp"
	"encoding/json"
	"slices"
	"unicode/utf8"

	"github.com/novaplan/novaplan/cluster/state"
)

const (
	// attrNeutronTags has the tags of a network, port or security group in JSON, because a tag may have any character.
	attrNeutronTags = "neutron_tags"
	maxNeutronTags  = 50
)

// Labels are what clients call one of Neutron's resources. No host needs them.
type Labels struct {
	Name        string   `json:"name,omitempty"`
	Description string   `json:"description,omitempty"`
	Tags        []string `json:"tags,omitempty"`
}

// LabelEdit changes Labels. Nil fields change nothing.
type LabelEdit struct {
	Name, Description *string
	Tags              func(present []string) []string
}

// NeutronTags returns the tags of an object, which may be nil.
func NeutronTags(o *state.Object) []string { return decodeTags(cmp.Or(o, &state.Object{}).Attributes) }

func decodeTags(attributes map[string]string) []string {
	tags := []string{}
	_ = json.Unmarshal([]byte(attributes[attrNeutronTags]), &tags) // Most have none.
	return tags
}

// Apply edits the labels, and refuses those beyond Neutron's limits.
func (e LabelEdit) Apply(l *Labels) error {
	l.Name, l.Description = *cmp.Or(e.Name, &l.Name), *cmp.Or(e.Description, &l.Description)
	if e.Tags != nil {
		l.Tags = slices.Compact(slices.Sorted(slices.Values(e.Tags(l.Tags))))
	}
	isBad := func(tag string) bool {
		return tag == "" || !utf8.ValidString(tag) || utf8.RuneCountInString(tag) > MaxText
	}
	if len(l.Tags) > maxNeutronTags || slices.ContainsFunc(l.Tags, isBad) {
		return Errorf(Invalid, "Invalid input for tags: there are %d at most, each of 1 to %d characters.",
			maxNeutronTags, MaxText)
	}
	return CheckLabels(l.Name, l.Description)
}

// relabel is Apply for the labels of an object.
func (e LabelEdit) relabel(p *state.Put) error {
	l := Labels{p.Name, p.Attributes[AttrDescription], decodeTags(p.Attributes)}
	err := e.Apply(&l)
	var tags []byte
	if len(l.Tags) > 0 {
		tags, _ = json.Marshal(l.Tags) // strings always encode
	}
	p.Name = l.Name
	SetAttribute(p, AttrDescription, l.Description)
	SetAttribute(p, attrNeutronTags, string(tags))
	return err
}
