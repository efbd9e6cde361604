package ec2

import (
	"context"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/cloud"
	"github.com/novaplan/novaplan/spec"
)

// EC2's limits on tags. Lengths are in characters.
const (
	maxTags     = 50
	maxTagKey   = 128
	maxTagValue = 256
)

const (
	nameTag = "Name"
	// attrTag begins the attributes that hold the tags of anything but an instance. Their values begin with "=", since
	// an empty attribute counts as none.
	attrTag = "ec2:tag:"
)

func tagSet(tags map[string]string) (set []fields) {
	for _, key := range slices.Sorted(maps.Keys(tags)) {
		set = append(set, fields{"key", key, "value", alwaysText(tags[key])})
	}
	return set
}

// withName returns a copy of tags in which the name of a server or volume is the tag Name. Without that tag its name
// is id, which for a volume is empty.
func withName(tags map[string]string, name, id string) map[string]string {
	all := map[string]string{}
	if maps.Copy(all, tags); name != id && name != "" {
		all[nameTag] = name
	}
	return all
}

// takeName is the inverse of withName.
func takeName(tags map[string]string, id string) (name string, rest map[string]string, err error) {
	if name, rest = tags[nameTag], maps.Clone(tags); name == "" || name == id {
		return id, rest, nil
	}
	delete(rest, nameTag)
	if len(name) > cloud.MaxText {
		err = invalidValue("Tag.Value", name, "The tag Name has 255 bytes at most.")
	}
	return name, rest, err
}

// tagsOfServer returns the metadata and the name.
func tagsOfServer(s *cloud.Server) map[string]string {
	return withName(s.Metadata(), s.Name, instances.id(s.ID))
}

// tagServer replaces the name and the metadata of the server with a UUID.
func tagServer(p *state.Put, uuid string, tags map[string]string) (err error) {
	in := *p.Block.Instance
	p.Name, in.Metadata, err = takeName(tags, instances.id(uuid))
	if err != nil {
		return err
	}
	p.Block.Instance = &in
	if len(in.Metadata) == 0 {
		in.Metadata = nil
	}
	return cloud.CheckMetadata(in.Metadata)
}

// tagsOfObject returns the tags in the attributes of an object, which may be nil.
func tagsOfObject(o *state.Object) map[string]string {
	tags := map[string]string{}
	if o == nil {
		return tags
	}
	for name, value := range o.Attributes {
		if key, ok := strings.CutPrefix(name, attrTag); ok {
			tags[key] = strings.TrimPrefix(value, "=")
		}
	}
	return tags
}

// withTags returns a copy of attributes that has these tags and no others.
func withTags(attributes, tags map[string]string) map[string]string {
	all := map[string]string{}
	maps.Copy(all, attributes)
	maps.DeleteFunc(all, func(name, _ string) bool { return strings.HasPrefix(name, attrTag) })
	for key, value := range tags {
		all[attrTag+key] = "=" + value
	}
	return all
}

// addTags adds the tags of a list Tag.N.
func addTags(to map[string]string, p params) error {
	before := len(to)
	for _, tag := range p.structs("Tag") {
		key, value := tag.get("Key"), tag.get("Value")
		switch {
		case key == "" || utf8.RuneCountInString(key) > maxTagKey || strings.HasPrefix(key, "aws:"):
			return invalidValue("Tag.Key", key, "A key has 1 to 128 characters, and doesn't begin with aws:.")
		case utf8.RuneCountInString(value) > maxTagValue:
			return invalidValue("Tag.Value", value, "A value has 256 characters at most.")
		}
		to[key] = value
	}
	if len(to) > max(maxTags, before) { // Nova allows more metadata.
		return fail("TagLimitExceeded", "A resource has %d tags at most.", maxTags)
	}
	return nil
}

// newTags returns the tags that the request gives a new resource. It skips those for the other kinds.
func (r *request) newTags(of kind, others ...string) (map[string]string, error) {
	tags := map[string]string{}
	for _, given := range r.structs("TagSpecification") {
		resource := given.get("ResourceType")
		if resource != of.resource && !slices.Contains(others, resource) {
			return nil, invalidValue("ResourceType", resource, "This action tags only the "+of.noun+".")
		}
		if resource == of.resource {
			if err := addTags(tags, given); err != nil {
				return nil, err
			}
		}
	}
	return tags, nil
}

// tagged is a resource with its tags.
type tagged struct {
	kind    kind
	id      string
	address spec.Address
	object  *state.Object // nil if a folder has it
	tags    map[string]string
	rule    *groupRule // set for a rule, which has the address and the object of its group
}

func taggedServer(s *cloud.Server) tagged {
	return tagged{instances, instances.id(s.ID), s.Address, s.Object, tagsOfServer(s), nil}
}

func taggedItem[T any](k kind, item cloud.Item[T], tags map[string]string) tagged {
	return tagged{k, k.id(item.ID), item.Address, item.Object, tags, nil}
}

// taggedOf returns all resources of a kind that the account sees.
func (r *request) taggedOf(k kind) (all []tagged) {
	switch k {
	case instances:
		for _, s := range r.Servers() {
			all = append(all, taggedServer(s))
		}
	case images:
		for _, image := range r.Images() {
			all = append(all, taggedItem(k, image.Item, r.ownTags(image.Object)))
		}
	case volumes:
		for _, vol := range r.Volumes() {
			all = append(all, taggedItem(k, vol.Item, tagsOfVolume(vol)))
		}
	case snapshots:
		for _, s := range r.VolumeSnapshots() {
			all = append(all, taggedItem(k, s.Item, tagsOfSnapshot(s)))
		}
	case keyPairs:
		for _, key := range r.KeypairsByName() {
			all = append(all, taggedItem(k, key, r.ownTags(key.Object)))
		}
	case groups:
		for _, group := range r.SecurityGroups() {
			all = append(all, taggedItem(k, group, r.ownTags(group.Object)))
		}
	case groupRules:
		for _, rule := range r.rulesIn(r.SecurityGroups()...) {
			all = append(all, tagged{k, rule.ID, rule.group.Address, rule.group.Object, rule.Tags, rule})
		}
	case subnets:
		for _, network := range r.Networks() {
			all = append(all, taggedItem(k, network, map[string]string{nameTag: network.Name}))
		}
	}
	return all
}

var taggable = []kind{instances, images, volumes, snapshots, keyPairs, groups, groupRules, subnets}

// ownTags is tagsOfObject, except that the tags of another account's shared resources stay private, as in EC2.
func (r *request) ownTags(o *state.Object) map[string]string {
	if o != nil && o.Address.Tenant() != r.Tenant {
		o = nil
	}
	return tagsOfObject(o)
}

// findTagged returns the resource with an id. known keeps the resources that were listed for earlier ids.
func (r *request) findTagged(id string, known map[kind][]tagged) (tagged, error) {
	at := slices.IndexFunc(taggable, func(k kind) bool { return strings.HasPrefix(id, k.prefix) })
	if at < 0 {
		return tagged{}, fail("InvalidID", "The ID '%.80s' is not valid, or of a resource that has no tags here.", id)
	}
	k := taggable[at]
	if k == instances {
		in, err := r.instance(id)
		if err != nil {
			return tagged{}, err
		} else if in.server == nil {
			return tagged{}, wrongState(in, "tagged")
		}
		return taggedServer(in.server), nil
	}
	if known[k] == nil {
		known[k] = r.taggedOf(k)
	}
	if at = slices.IndexFunc(known[k], func(t tagged) bool { return t.id == id }); at < 0 {
		return tagged{}, k.missing(id)
	}
	return known[k][at], nil
}

// retag edits the tags of all named resources, or of none. A lock doesn't prevent that, since no guest is touched.
func (r *request) retag(ctx context.Context, edit func(tags map[string]string) error) error {
	if err := r.need("ResourceId"); err != nil {
		return err
	}
	return r.Edit(ctx, func() (puts []state.Put, err error) {
		known := map[kind][]tagged{}
		for _, id := range r.list("ResourceId") {
			t, err := r.findTagged(id, known)
			if err != nil {
				return nil, err
			}
			if err := edit(t.tags); err != nil {
				return nil, err
			}
			// A group and its rules are one object, so the edit continues an earlier one.
			if at := slices.IndexFunc(puts, func(p state.Put) bool { return p.Address == t.address }); at >= 0 {
				t.object = new(*t.object)
				t.object.Attributes = puts[at].Attributes
				puts = slices.Delete(puts, at, at+1)
			}
			p, err := r.putOfTagged(t)
			if err != nil {
				return nil, err
			}
			puts = append(puts, p)
		}
		return puts, nil
	})
}

// putOfTagged returns the Put that stores the tags of a resource.
func (r *request) putOfTagged(t tagged) (p state.Put, err error) {
	switch {
	case t.address.Tenant() != r.Tenant:
		return p, r.requireOwn(t.kind, t.id, t.address)
	case t.kind == instances:
		s := r.ServerAt(t.address)
		if p, err = r.PutOf(s); err != nil {
			return p, err
		}
		return p, tagServer(&p, s.ID, t.tags)
	case t.object == nil:
		return p, fail("OperationNotPermitted", "The %s '%s' has no tags: no client has made it.", t.kind.noun, t.id)
	case t.rule != nil:
		p = t.object.Edit()
		t.rule.storeTags(&p)
		return p, nil
	}
	if p = t.object.Edit(); t.kind == volumes || t.kind == snapshots {
		p.Name, t.tags, err = takeName(t.tags, "")
	}
	p.Attributes = withTags(p.Attributes, t.tags)
	return p, err
}

func (r *request) createTags(ctx context.Context) (fields, error) {
	if err := r.need("Tag"); err != nil {
		return nil, err
	}
	return succeeded(r.retag(ctx, func(tags map[string]string) error { return addTags(tags, r.params) }))
}

// deleteTags deletes the named tags, or all. A tag that is named with a value is deleted only if it has that value.
func (r *request) deleteTags(ctx context.Context) (fields, error) {
	named := r.structs("Tag")
	return succeeded(r.retag(ctx, func(tags map[string]string) error {
		maps.DeleteFunc(tags, func(key, value string) bool {
			return len(named) == 0 && !r.has("Tag") || slices.ContainsFunc(named, func(tag params) bool {
				return tag.get("Key") == key && (!tag.has("Value") || tag.get("Value") == value)
			})
		})
		return nil
	}))
}

var tagListing = listing{set: "tagSet", filters: map[string]string{
	"resource-id": "resourceId", "resource-type": "resourceType", "key": "key", "value": "value",
}}

func (r *request) describeTags(ctx context.Context) (fields, error) {
	var rows []row
	for _, k := range taggable {
		for _, t := range r.taggedOf(k) {
			for key, value := range t.tags {
				rows = append(rows, row{order: t.id + " " + key, describe: func() fields {
					return fields{
						"resourceId", t.id, "resourceType", k.resource, "key", key, "value", alwaysText(value),
						"tagSet", tagSet(map[string]string{key: value}), // only for the filters
					}
				}})
			}
		}
	}
	items, next, err := r.page(ctx, tagListing, rows)
	for i, item := range items {
		items[i] = item[:len(item)-2]
	}
	return fields{"tagSet", items, "nextToken", next}, err
}
