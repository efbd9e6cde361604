package edits

import (
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/attribute"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/spec"
)

// FirstBoot names the edited attributes that a guest reads only at its first boot. Keypairs are compared by key: a
// renamed keypair is no edit, but a new key under the same name is.
func FirstBoot(given *input.Given, was, want *spec.Instance) []string {
	names := attribute.Edited(attribute.FirstBoot, was, want)
	at := slices.Index(names, "keypair")
	oldKey := publicKeyOf(given.Desired.Base, given.BaseAddress(was.Keypair))
	newKey := publicKeyOf(given.Desired, want.Keypair)
	switch same := oldKey == newKey || spec.SameKey(oldKey, newKey); {
	case same && at >= 0:
		return slices.Delete(names, at, at+1)
	case !same && at < 0 && !want.Ignores("keypair"):
		return append(names, "keypair")
	}
	return names
}

func publicKeyOf(d *state.Desired, keypair spec.Address) string {
	if k := d.Index.Keypairs[keypair]; k != nil {
		return k.PublicKey
	}
	return string(keypair)
}
