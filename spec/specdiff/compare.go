// Package specdiff lists the differences between two specs in the words of the language, without revealing their
// secrets. It finds blocks and attributes by reflection, so that a new one can't be missed. Begin at Compare.
package specdiff

import (
	"bytes"
	"reflect"
	"strings"

	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/hcltext"
)

// Block is a block that differs.
type Block struct {
	Address  spec.Address // of a block without a label, its type
	Old, New any          // pointers to its versions; Old is nil if it is added, and New if it is removed
}

// Change returns "added", "removed" or "changed".
func (b Block) Change() string {
	switch {
	case b.Old == nil:
		return "added"
	case b.New == nil:
		return "removed"
	}
	return "changed"
}

// Compare returns the blocks that differ by more than their positions, kind by kind. Some may differ only in spelling,
// and have no Edits. It leaves out moved and removed blocks, which are instructions about other blocks.
func Compare(from, to *spec.Spec) (blocks []Block) {
	settings := func(s *spec.Spec) *spec.Spec {
		return &spec.Spec{Fleet: s.Fleet, Stack: s.Stack, RequiredVersion: s.RequiredVersion}
	}
	if old, now := settings(from), settings(to); !reflect.DeepEqual(old, now) {
		blocks = append(blocks, Block{"novaplan", old, now})
	}
	for field, now := range reflect.ValueOf(to).Elem().Fields() {
		switch old := reflect.ValueOf(from).Elem().FieldByIndex(field.Index); {
		case field.Name == "Moved" || field.Name == "Removed":
		case now.Kind() == reflect.Slice:
			blocks = append(blocks, compareLists(old, now)...)
		case now.Kind() == reflect.Struct && !equal(old, now):
			blocks = append(blocks, Block{spec.Address(strings.ToLower(field.Name)), pointerTo(old), pointerTo(now)})
		}
	}
	return blocks
}

func pointerTo(v reflect.Value) any { return v.Addr().Interface() }

func compareLists(old, now reflect.Value) (blocks []Block) {
	first := 0
	for first < min(old.Len(), now.Len()) && equal(old.Index(first), now.Index(first)) {
		first++
	}
	unmatched := make(map[spec.Address]int, old.Len()-first)
	for i := first; i < old.Len(); i++ {
		unmatched[addressOf(old.Index(i))] = i
	}
	for i := first; i < now.Len(); i++ {
		a := addressOf(now.Index(i))
		if at, existed := unmatched[a]; !existed {
			blocks = append(blocks, Block{a, nil, pointerTo(now.Index(i))})
		} else if !equal(old.Index(at), now.Index(i)) {
			blocks = append(blocks, Block{a, pointerTo(old.Index(at)), pointerTo(now.Index(i))})
		}
		delete(unmatched, a)
	}
	for i := first; i < old.Len() && len(unmatched) > 0; i++ {
		if _, gone := unmatched[addressOf(old.Index(i))]; gone {
			blocks = append(blocks, Block{addressOf(old.Index(i)), pointerTo(old.Index(i)), nil})
		}
	}
	return blocks
}

type named interface{ Head() spec.Head }

func addressOf(block reflect.Value) spec.Address {
	switch b := pointerTo(block).(type) {
	case named:
		return b.Head().Address
	case *spec.Quota:
		return spec.NewAddress("quota", b.Stack)
	}
	return spec.Address(block.FieldByName("Address").String())
}

// Edits returns the attributes that differ. Those of an added or removed block are all that it sets.
func (b Block) Edits() (edits []hcltext.Edit) {
	if old, now := nameOf(b.Old), nameOf(b.New); old != now {
		edits = append(edits, hcltext.Edit{Name: "name", Old: old, New: now})
	}
	if old, isImage := b.Old.(*spec.Image); isImage && b.New != nil {
		return append(edits, imageEdits(*old, *b.New.(*spec.Image))...)
	}
	if old, isVolume := b.Old.(*spec.Volume); isVolume && b.New != nil {
		return append(edits, volumeEdits(*old, *b.New.(*spec.Volume))...)
	}
	if old, isKey := b.Old.(*spec.Keypair); isKey && b.New != nil {
		if now := *b.New.(*spec.Keypair); spec.SameKey(old.PublicKey, now.PublicKey) { // Its comment doesn't count.
			now.PublicKey, b.New = old.PublicKey, &now
		}
	}
	return append(edits, hcltext.Diff(asWritten(b.Old), asWritten(b.New))...)
}

// asWritten gives an image or a volume the source that its block has, in place of an absolute path. Other blocks stay
// as they are.
func asWritten(block any) any {
	if v, isVolume := block.(*spec.Volume); isVolume && v.Written != "" {
		written := *v
		written.Location = v.Written
		return &written
	}
	image, isImage := block.(*spec.Image)
	if !isImage || image.Written == "" {
		return block
	}
	written := *image
	written.Location = image.Written
	return &written
}

// nameOf returns the name of a block, or "" if that follows from its address.
func nameOf(block any) string {
	b, ok := block.(named)
	if !ok {
		return ""
	}
	head := b.Head()
	if name := hcltext.DefaultName(head.Address); head.Name == name || head.Name == head.Address.DefaultName() ||
		head.Address.Kind() == "instance" && head.Name == spec.GuestName(name) {
		return ""
	}
	return head.Name
}

// volumeEdits compares the sources of volumes as images, and the rest as it is.
func volumeEdits(old, now spec.Volume) (edits []hcltext.Edit) {
	if old.HasFile() && now.HasFile() {
		edits = imageEdits(old.File(), now.File())
		old.SetFile(spec.Image{})
		now.SetFile(spec.Image{})
	}
	return append(edits, hcltext.Diff(asWritten(&old), asWritten(&now))...)
}

// imageEdits compares images as they are written. The path of a local file, and what is known of the content, differ
// between checkouts of the same files.
func imageEdits(old, now spec.Image) (edits []hcltext.Edit) {
	a, b := old.Content(), now.Content()
	if a != b && a != "" && b != "" && !spec.IsStandIn(a) && !spec.IsStandIn(b) && old.Checksum == now.Checksum {
		edits = append(edits, hcltext.Edit{Name: "content", Old: a, New: b})
	}
	// Older records have the login in the URL.
	if !bytes.Equal(old.SecretURL.HMAC, now.SecretURL.HMAC) && old.Location == spec.WithoutLogins(old.Location) {
		login := hcltext.Edit{Name: "secret_url", Old: old.SecretURL.String(), New: now.SecretURL.String()}
		if login.Old == login.New {
			login.New += ", changed"
		}
		edits = append(edits, login)
	}
	if old.Location == now.Location || spec.SameSource(old.Wording(), now.Wording()) {
		now.Location, now.Written = old.Location, old.Written
	}
	return append(hcltext.Diff(asWritten(&old), asWritten(&now)), edits...)
}
