// Package windows warns of Windows guests that cloudbase-init would leave without a known password, or with the
// computer name of another. Begin at [Warn].
package windows

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// Configures reports whether a guest runs Windows from an image, and gets a config drive that cloudbase-init can read.
func Configures(given *input.Given, want *spec.Instance, in *state.Instance) bool {
	if in.Found != nil || in.IsBlank() ||
		!want.IsWindows(cmp.Or(in.BootImage.Requirements(), given.Index.Images[in.Image])) {
		return false
	}
	layout := layoutOf(want)
	return layout == spec.ConfigDrive2 || layout == spec.NoCloud
}

func layoutOf(want *spec.Instance) spec.ConfigDriveType {
	return want.ConfigDrive.For(spec.GuestSystem{Windows: true}).Type
}

// Warn looks at the guests that get a new system from the plan.
func Warn(given *input.Given, out *draft.Draft) {
	var fresh []*state.Instance
	warned := map[spec.Address]bool{}
	for _, j := range out.Jobs {
		op, want := &j.Op, given.Index.Instances[j.Op.Instance]
		if op.Action != state.Create && !op.IsRebuild() || op.Kind != "" && op.Kind != state.Rebuilt ||
			op.Reverts || op.Build == nil || want == nil || !Configures(given, want, op.Build) {
			continue
		}
		fresh = append(fresh, op.Build)
		if block := want.Address.Block(); !warned[block] {
			warned[block] = warnOfPassword(out, want)
		}
	}
	if len(fresh) > 0 {
		warnOfNamesakes(given, out, fresh)
	}
}

// warnOfPassword reports whether it has warned.
func warnOfPassword(out *draft.Draft, want *spec.Instance) bool {
	m := plan.Message{Code: plan.CodeWindows, Address: want.Address, Source: want.Source}
	switch block := want.Address.Block(); {
	case want.Password().IsZero():
		m.Summary = fmt.Sprintf("%s gets no password that you know: cloudbase-init sets a random one", block)
		m.Detail = []string{
			"Unless its image or user_data makes a login, write this into its block before its first boot:",
			"  metadata = { admin_pass = var.windows_password }",
			`and this beside it: variable "windows_password" { sensitive = true }`,
		}
	case layoutOf(want) == spec.NoCloud:
		m.Summary = fmt.Sprintf("%s won't get its admin_pass: cloudbase-init reads none from a NoCloud drive", block)
		m.Detail = []string{`Write config_drive { type = "configdrive-2" }.`}
	default:
		return false
	}
	out.Warn(m)
	return true
}

// warnOfNamesakes names the guests of a stack that get one computer name, if one of them is fresh.
func warnOfNamesakes(given *input.Given, out *draft.Draft, fresh []*state.Instance) {
	type key struct{ tenant, name string }
	keyOf := func(in *state.Instance) key {
		return key{in.Address.Tenant(), strings.ToUpper(spec.NameInWindows(in.Hostname()))}
	}
	bearers, isFresh := map[key][]string{}, map[spec.Address]bool{}
	for _, in := range fresh {
		bearers[keyOf(in)], isFresh[in.Address] = append(bearers[keyOf(in)], string(in.Address)), true
	}
	for _, in := range given.State.Instances.All() {
		want := given.Index.Instances[in.Address]
		if want != nil && !isFresh[in.Address] && Configures(given, want, in) {
			bearers[keyOf(in)] = append(bearers[keyOf(in)], string(in.Address))
		}
	}
	for _, in := range fresh {
		k := keyOf(in)
		if all := bearers[k]; len(all) > 1 {
			slices.Sort(all)
			out.Warn(plan.Message{
				Code: plan.CodeWindows, Address: in.Address, Source: given.Index.Instances[in.Address].Source,
				Summary: fmt.Sprintf("%s get the same computer name, %s", phrase.List(all, phrase.MaxNames), k.name),
				Detail: []string{fmt.Sprintf("Windows keeps %d characters of a host name, up to its first dot. Write "+
					`names that differ within those: name = "...".`, spec.MaxComputerName)},
			})
		}
		delete(bearers, k)
	}
}
