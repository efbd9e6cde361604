package state

import (
	"bytes"
	"iter"

	"github.com/novaplan/novaplan/spec"
)

// Reseal replaces secrets of objects, firmware and ConfigBlocks by the same texts under another key. It needs
// LevelClients. A folder does that by an apply, which a stack that the API owns never has.
type Reseal struct {
	Secrets []Resealed `json:"secrets"`
}

// Resealed is one text, sealed anew.
type Resealed struct {
	Was []byte      `json:"was"` // its HMAC so far
	Now spec.Secret `json:"now"`
}

// secret returns the secret of an object's block, if any. o may be nil.
func (o *Object) secret() spec.Secret {
	switch {
	case o != nil && o.Block.Instance != nil:
		return o.Block.Instance.UserData
	case o != nil && o.Block.Image != nil:
		return o.Block.Image.SecretURL
	}
	return spec.Secret{}
}

// ObjectSecrets yields the secrets of all objects, including those that can be restored from the trash.
func (st State) ObjectSecrets() iter.Seq[spec.Secret] {
	return func(yield func(spec.Secret) bool) {
		for _, o := range st.Objects.All() {
			if s := o.secret(); !s.IsZero() && !yield(s) {
				return
			}
		}
		for _, trash := range st.Trash.All() {
			if s := trash.Object.secret(); !s.IsZero() && !yield(s) {
				return
			}
		}
	}
}

// reseal leaves the versions of the objects alone: their content is the same, so no plan and no edit becomes stale.
func (t *transition) reseal(c *Reseal) *Refusal {
	if refused := t.requireLevel(LevelClients); refused != nil {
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

// resealed returns a copy of o with the secret that replaces its own, or o itself, which may be nil.
func (o *Object) resealed(byHMAC map[string]spec.Secret) *Object {
	now, ok := byHMAC[string(o.secret().HMAC)]
	if !ok || bytes.Equal(now.Sealed, o.secret().Sealed) {
		return o
	}
	next := *o
	if b := &next.Block; b.Instance != nil {
		b.Instance = new(*b.Instance)
		b.Instance.UserData = now
	} else {
		b.Image = new(*b.Image)
		b.Image.SecretURL = now
	}
	return &next
}
