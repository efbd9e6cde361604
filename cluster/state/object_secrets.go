package state

import (
	"bytes"
	"iter"

	"github.com/novaplan/novaplan/spec"
)

// Reseal replaces the sealed user data of objects by the same text under another key. It needs LevelClients. A folder
// does that by an apply, which a stack that the API owns never has.
type Reseal struct {
	Secrets []Resealed `json:"secrets"`
}

// Resealed is one text, sealed anew.
type Resealed struct {
	Was []byte      `json:"was"` // its HMAC so far
	Now spec.Secret `json:"now"`
}

// ObjectSecrets yields the user data of all objects, including those that can be restored from the trash.
func (st State) ObjectSecrets() iter.Seq2[spec.Address, spec.Secret] {
	return func(yield func(spec.Address, spec.Secret) bool) {
		visit := func(o *Object) bool {
			return o == nil || o.Block.Instance == nil || o.Block.Instance.UserData.IsZero() ||
				yield(o.Address, o.Block.Instance.UserData)
		}
		for _, o := range st.Objects.All() {
			if !visit(o) {
				return
			}
		}
		for _, trash := range st.Trash.All() {
			if !visit(trash.Object) {
				return
			}
		}
	}
}

// reseal leaves the versions of the objects alone: what they want is the same, so no plan and no edit becomes stale.
func (t *transition) reseal(c *Reseal) *Refusal {
	if refused := t.requireLevel(LevelClients); refused != nil {
		return refused
	}
	secrets := map[string]spec.Secret{}
	for _, s := range c.Secrets {
		if len(s.Was) == 0 || len(s.Now.HMAC) == 0 || len(s.Now.Sealed) == 0 {
			return refuse(Invalid, "user data was not sealed")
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
	if len(tenants) == 0 {
		return nil
	}
	whole := *t.Whole()
	whole.Instances = append([]spec.Instance(nil), whole.Instances...)
	for i := range whole.Instances {
		in := &whole.Instances[i]
		if now, ok := secrets[string(in.UserData.HMAC)]; ok && tenants[in.Address.Tenant()] {
			in.UserData = now
		}
	}
	t.Desired = NewDesired(&whole)
	return nil
}

// resealed returns a copy of o with the secret that replaces its user data, or o itself, which may be nil.
func (o *Object) resealed(byHMAC map[string]spec.Secret) *Object {
	if o == nil || o.Block.Instance == nil {
		return o
	}
	now, ok := byHMAC[string(o.Block.Instance.UserData.HMAC)]
	if !ok || bytes.Equal(now.Sealed, o.Block.Instance.UserData.Sealed) {
		return o
	}
	next, in := *o, *o.Block.Instance
	in.UserData, next.Block.Instance = now, &in
	return &next
}
