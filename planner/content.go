package planner

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// Codes of what is told of images.
const (
	CodeImageNewer   = "image-newer"      // its file has other content than instances were built from, which keep that
	CodeImageUnknown = "image-unknown"    // it can't be known whether it is what instances were built from
	CodeProperties   = "image-properties" // they changed, and existing guests get them later
)

// imageChange says what sets the image that an instance is to have apart from the one that it was built from, none when
// it is the same. Other bytes in a file that is written as before are no change: see noteImage.
func (c *computation) imageChange(r *record) []AttributeChange {
	have, image := r.have, c.index.Images[r.want.Image]
	if r.want.Ignores("image") {
		return nil
	}
	if image == nil {
		if have.Image == r.want.Image {
			return nil
		}
		return []AttributeChange{{"image", have.Image.Short(), r.want.Image.Short()}}
	}
	if c.st.Compare(have, image) != state.OtherImage {
		return nil
	}
	was, now := have.Wording(), image.Wording()
	switch {
	case have.Image != image.Address:
		return []AttributeChange{{"image", have.Image.Short(), image.Address.Short()}}
	case spec.SameSource(was, now):
		return []AttributeChange{
			{"image content", shortDigest(contentLike(have, image.Checksum)), shortDigest(image.Checksum)},
		}
	}
	return []AttributeChange{{"image source", was, now}}
}

// contentLike returns the checksum of what an instance was built from by the algorithm of another one.
func contentLike(in *state.Instance, checksum string) string {
	if spec.SameAlgorithm(in.ImageChecksum, checksum) {
		return in.ImageChecksum
	}
	return in.ImageDigest
}

// sameImages reports whether an image of the spec that is replaced is an image of the proposal, by whatever name.
func (c *computation) sameImages(was, now spec.Address) bool {
	if was == now {
		return true
	}
	before, after := c.base().Index.Images[was], c.index.Images[now]
	switch {
	case before == nil || after == nil:
		return false
	case before.Content() != "" && after.Content() != "":
		return before.Content() == after.Content()
	}
	return spec.SameWording(before.Wording(), after.Wording())
}

// unlike are instances that keep their root disks though the image has, or may have, other content than they were built
// from.
type unlike struct{ newer, unknown []spec.Address }

// noteImage notes an instance whose image isn't surely what it was built from.
func (c *computation) noteImage(r *record) {
	image := c.index.Images[r.want.Image]
	if image == nil || r.want.Ignores("image") {
		return
	}
	of := c.unlike[image.Address]
	switch c.st.Compare(r.have, image) {
	case state.NewerImage:
		of.newer = append(of.newer, r.address())
	case state.UnknownImage:
		of.unknown = append(of.unknown, r.address())
	default:
		return
	}
	c.unlike[image.Address] = of
}

// tellImages says of each image once what noteImage found.
func (c *computation) tellImages() {
	c.tellProperties()
	if len(c.options.Asks) > 0 {
		return
	}
	for i := range c.spec.Images {
		image := &c.spec.Images[i]
		of := c.unlike[image.Address]
		if n := len(of.newer); n > 0 {
			c.warn(Message{Code: CodeImageNewer, Address: image.Address, Source: image.Source,
				Summary: fmt.Sprintf("%s has other content than %s built from: %s",
					image.Address, counted(n, "instance was", "instances were"), some(of.newer)),
				Detail: []string{
					"They keep their disks. Once this is applied, `novaplan rebuild ADDRESS` gives one a new root " +
						"disk from it.",
				}})
		}
		if n := len(of.unknown); n > 0 {
			c.fail(Message{Code: CodeImageUnknown, Address: image.Address, Source: image.Source,
				Summary: fmt.Sprintf("%s: nobody can tell whether it is what %s built from: %s",
					image.Address, counted(n, "instance was", "instances were"), some(of.unknown)),
				Detail: []string{lacks(image), "Nothing happens to these instances until then."}})
		}
	}
}

// tellProperties says which properties of images changed that existing guests have otherwise, and what gives these to
// them.
func (c *computation) tellProperties() {
	if c.desired.Base == nil || len(c.options.Asks) > 0 {
		return
	}
	users := map[spec.Address][]spec.Address{}
	for _, in := range c.st.Instances.All() {
		users[in.Image] = append(users[in.Image], in.Address)
	}
	for i := range c.spec.Images {
		image := &c.spec.Images[i]
		was, of := c.desired.Base.Index.Images[c.calledBefore(image.Address)], users[image.Address]
		if was == nil || len(of) == 0 {
			continue
		}
		c.tellFormat(was, image)
		by := map[spec.Reach][]string{}
		for _, name := range changedKeys(was.Properties, image.Properties) {
			by[spec.PropertyReach(name)] = append(by[spec.PropertyReach(name)], name)
		}
		for _, reach := range []spec.Reach{spec.ReachStart, spec.ReachNew, spec.ReachPlacement} {
			if names := strings.Join(by[reach], ", "); names != "" {
				c.warn(Message{Code: CodeProperties, Address: image.Address, Source: image.Source,
					Summary: fmt.Sprintf("%s: %s changed, and %s as it is: %s",
						image.Address, names, counted(len(of), "guest stays", "guests stay"), some(of)),
					Detail: []string{reachTold[reach]}})
			}
		}
	}
}

// tellFormat warns when the same file is said to have another format than instances were built with.
func (c *computation) tellFormat(was, image *spec.Image) {
	if was.Format == image.Format || was.Content() != image.Content() ||
		!spec.SameWording(was.Wording(), image.Wording()) {
		return
	}
	c.warn(Message{Code: CodeProperties, Address: image.Address, Source: image.Source,
		Summary: fmt.Sprintf("%s: format changed from %s to %s, but its file didn't",
			image.Address, was.Format, image.Format),
		Detail: []string{"format says what the file is, and converts nothing. Existing guests keep their disks; " +
			"real hosts get no image whose format is wrong."}})
}

// reachTold says when a changed property counts.
var reachTold = map[spec.Reach]string{
	spec.ReachStart: "A guest gets it at its next start. Once this is applied, `novaplan reboot ADDRESS` is one.",
	spec.ReachNew: "An instance keeps the machine type that it was created with, also when it is rebuilt. " +
		"New ones get this one.",
	spec.ReachPlacement: "It counts when a host is chosen for them again.",
}

// changedKeys returns the keys whose values differ, sorted.
func changedKeys(a, b map[string]string) []string {
	var keys []string
	for k, v := range a {
		if now, ok := b[k]; !ok || now != v {
			keys = append(keys, k)
		}
	}
	for k := range b {
		if _, ok := a[k]; !ok {
			keys = append(keys, k)
		}
	}
	slices.Sort(keys)
	return keys
}

// lacks says what it takes to know the content of an image.
func lacks(image *spec.Image) string {
	if spec.IsURL(image.Location) {
		return fmt.Sprintf("%s couldn't be fetched to compare it. Write its checksum, or make it reachable.",
			spec.WithoutLogins(image.Location))
	}
	return fmt.Sprintf("%s isn't there to be compared. Put the file there, or write its checksum.", image.Location)
}

// some names the first few addresses.
func some(all []spec.Address) string {
	const shown = 3
	var names []string
	for _, a := range all[:min(len(all), shown)] {
		names = append(names, string(a))
	}
	text := strings.Join(names, ", ")
	if more := len(all) - shown; more > 0 {
		text += fmt.Sprintf(" and %d more", more)
	}
	return text
}

// informed returns a proposal with what the record knows of the content of its images, where whoever read the folder
// couldn't: a colleague's copy may lack the file, and a URL without a checksum stands for what was fetched from it
// first.
func informed(st state.State, proposed *spec.Spec) *spec.Spec {
	lacks := func(i spec.Image) bool { return i.Content() == "" || spec.IsURL(i.Location) && i.Checksum == "" }
	if !slices.ContainsFunc(proposed.Images, lacks) {
		return proposed
	}
	known := st.KnownContents()
	with := *proposed
	with.Images = slices.Clone(proposed.Images)
	for i := range with.Images {
		if image := &with.Images[i]; lacks(*image) {
			image.Digest = cmp.Or(known.Of(image), image.Digest)
		}
	}
	return &with
}

func shortDigest(d string) string {
	if head, sum, ok := strings.Cut(d, ":"); ok && len(sum) > 12 {
		return head + ":" + sum[:12]
	}
	return d
}
