package state

import (
	"bytes"
	"iter"
	"slices"

	"github.com/novaplan/novaplan/spec"
)

// Reseal replaces secrets of objects, firmware and ConfigBlocks by the same texts under another key. A folder does that
// by an apply, which a stack that the API owns never has.
type Reseal struct {
	Secrets []Resealed `json:"secrets"`
}

// Resealed is one text, sealed anew.
type Resealed struct {
	Was []byte      `json:"was"` // its HMAC so far
	Now spec.Secret `json:"now"`
}

// secrets returns the places of the secrets of an object's block, which may be zero. o may be nil.
func (o *Object) secrets() []*spec.Secret {
	switch {
	case o != nil && o.Block.Instance != nil:
		return []*spec.Secret{&o.Block.Instance.UserData, &o.Block.Instance.AdminPass}
	case o != nil && o.Block.Image != nil:
		return []*spec.Secret{&o.Block.Image.SecretURL}
	}
	return nil
}

// ObjectSecrets yields the secrets of all objects, including those that can be restored from the trash.
func (st State) ObjectSecrets() iter.Seq[spec.Secret] {
	return func(yield func(spec.Secret) bool) {
		stops := func(s *spec.Secret) bool { return !s.IsZero() && !yield(*s) }
		for _, o := range st.Objects.All() {
			if slices.ContainsFunc(o.secrets(), stops) {
				return
			}
		}
		for _, trash := range st.Trash.All() {
			if slices.ContainsFunc(trash.Object.secrets(), stops) {
				return
			}
		}
	}
}

// reseal leaves the versions of the objects alone: their content is the same, so no plan and no edit becomes stale.
func (t *transition) reseal(c *Reseal) *Refusal {
	if refused := t.requireLevel(levelClients); refused != nil {
		return refused
	}
	secrets := map[string]spec.Secret{}
	for _, s := range c.Secrets {
		if len(s.Was) == 0 || len(s.Now.HMAC) == 0 || len(s.Now.Sealed) == 0 {
			return refuse(Invalid, "a secret was not sealed")
		}
		secrets[string(s.Was)] = s.Now
	}
	tenants := map[string]bool{}
	for key, old := range t.Objects.All() {
		if o := old.resealed(secrets); o != old {
			t.Objects, tenants[o.Address.Tenant()] = t.Objects.With(key, o), true
		}
	}
	for id, old := range t.Trash.All() {
		if o := old.Object.resealed(secrets); o != old.Object {
			trash := *old
			trash.Object = o
			t.Trash = t.Trash.With(id, &trash)
		}
	}
	t.resealFirmware(secrets)
	t.resealConfigBlocks(secrets)
	t.updateSpecsOf(tenants)
	return nil
}

// resealed returns a copy of o with the secrets that replace its own, or o itself, which may be nil.
func (o *Object) resealed(byHMAC map[string]spec.Secret) *Object {
	isReplaced := func(s *spec.Secret) bool {
		now, ok := byHMAC[string(s.HMAC)]
		return ok && !bytes.Equal(now.Sealed, s.Sealed)
	}
	if !slices.ContainsFunc(o.secrets(), isReplaced) {
		return o
	}
	next := *o
	if b := &next.Block; b.Instance != nil {
		b.Instance = new(*b.Instance)
	} else {
		b.Image = new(*b.Image)
	}
	for _, s := range next.secrets() {
		if isReplaced(s) {
			*s = byHMAC[string(s.HMAC)]
		}
	}
	return &next
}
