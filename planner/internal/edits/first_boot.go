package edits

import (
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/attribute"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/hcltext"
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

// FirstBootValues returns the old and new values of the attributes that FirstBoot has named.
func FirstBootValues(names []string, was, want *spec.Instance) (diffs []plan.AttributeChange) {
	if len(names) == 0 {
		return nil
	}
	data := func(in *spec.Instance) *spec.Instance {
		return &spec.Instance{
			UserData: in.UserData, Metadata: in.Metadata, AdminPass: in.AdminPass, ConfigDrive: in.ConfigDrive,
		}
	}
	keypair := hcltext.Edit{Name: "keypair", Old: was.Keypair.Short(), New: want.Keypair.Short()}
	if keypair.Old == keypair.New {
		keypair.New += " with a changed key"
	}
	name := hcltext.Edit{Name: "name", Old: was.Name, New: want.Name}
	for _, e := range append(hcltext.Diff(data(was), data(want)), keypair, name) {
		if root, _, _ := strings.Cut(e.Name, "."); slices.Contains(names, root) {
			diffs = append(diffs, plan.AttributeChange(e))
		}
	}
	return diffs
}

func publicKeyOf(d *state.Desired, keypair spec.Address) string {
	if k := d.Index.Keypairs[keypair]; k != nil {
		return k.PublicKey
	}
	return string(keypair)
}
