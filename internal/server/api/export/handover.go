package export

import (
	"bytes"
	"context"
	"slices"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// HandOver commits the folder as its stack's spec, if it still has the version that the caller got. read is the spec
// that the caller has evaluated from the files, or nil. command says who asks.
func (f *Folder) HandOver(
	ctx context.Context, propose func(context.Context, state.Command) error, version string, read *spec.Spec,
	command state.HandOver,
) error {
	if version != f.Version {
		return &wire.Error{
			Code: wire.CodeStale, Message: "stack " + f.tenant + " was changed after it was exported",
			Detail: []string{"It belongs to its clients as before. Export it again."},
		}
	}
	if read == nil {
		read = f.Spec
	} else if read = read.Canonical(); !f.Means(read) {
		return &wire.Error{
			Code: wire.CodeInvalid, Message: "the files don't say what stack " + f.tenant + " has",
			Detail: []string{"Nothing was changed. Hand the stack over first, and edit the files afterwards."},
		}
	}
	manifest, chunks, err := state.EncodeSpec(read)
	if err != nil {
		return err
	}
	// A stack made by clients may exceed spec_size, but the names of its files must not add much.
	if refused := f.st.CheckSpecSize(read); refused != nil && state.MeasureSpec(read) > state.MeasureSpec(f.Spec)+1 {
		return refused
	}
	puts := f.st.ChunkSweep()
	for _, chunk := range chunks {
		puts = append(puts, state.Command{PutChunk: &state.PutChunk{Digest: chunk.Digest, Data: chunk.Data}})
	}
	for _, put := range puts {
		if err := propose(ctx, put); err != nil {
			return err
		}
	}
	manifest.By, manifest.Message = command.Manifest.By, "exported: a folder owns the stack"
	command.Manifest, command.Base, command.Read = *manifest, f.st.Head(f.tenant), f.st.Index
	for range f.st.ObjectsOf(f.tenant, "") {
		command.Objects++
	}
	return propose(ctx, state.Command{HandOver: &command})
}

// Means reports whether a spec in canonical spelling is the folder's, apart from the positions of its blocks. No plan
// is made for a handover, so it must not be a way to change anything.
func (f *Folder) Means(read *spec.Spec) bool {
	read.SecurityGroups = slices.Clone(read.SecurityGroups)
	for i := range read.SecurityGroups {
		read.SecurityGroups[i].Rules = sortedRules(read.SecurityGroups[i].Rules)
	}
	var own, other []string
	for _, blocks := range f.texts(f.Spec) {
		own = append(own, blocks...)
	}
	for _, blocks := range f.texts(read) {
		other = append(other, blocks...)
	}
	sameSecret := func(a, b spec.Instance) bool {
		return bytes.Equal(a.UserData.HMAC, b.UserData.HMAC) && bytes.Equal(a.UserData.Sealed, b.UserData.Sealed)
	}
	return read.TenantName() == f.tenant && len(read.Removed) == 0 && !read.HasLogins() && !read.HasPasswords() &&
		!slices.ContainsFunc(read.Moved, func(m spec.Moved) bool { return m.Shift != "" }) &&
		slices.Equal(own, other) && slices.EqualFunc(f.Spec.Instances, read.Instances, sameSecret) &&
		slices.Equal(referencesOf(f.Spec), referencesOf(read))
}

// referencesOf returns the full addresses that blocks refer to. Their text doesn't say which stack has a block.
func referencesOf(s *spec.Spec) (all []spec.Address) {
	for i := range s.SecurityGroups {
		all = slices.AppendSeq(all, s.SecurityGroups[i].RemoteGroups)
	}
	for i := range s.Instances {
		for _, a := range s.Instances[i].References() {
			all = append(all, *a)
		}
	}
	return all
}
