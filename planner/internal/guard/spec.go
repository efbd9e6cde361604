package guard

import (
	"fmt"
	"path"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// CheckCreatable reports whether an instance can be created as its block describes it.
func CheckCreatable(given *input.Given, out *draft.Draft, in *spec.Instance) bool {
	if in.State == spec.Rescued {
		out.Fail(plan.Message{Code: plan.CodeTransition, Address: in.Address, Source: in.Source,
			Summary: fmt.Sprintf("%s is new and can't begin rescued: there is nothing to rescue yet", in.Address),
			Detail:  []string{`Apply state = "running" first.`}})
		return false
	}
	if in.State == spec.Shelved {
		out.Fail(plan.Message{Code: plan.CodeTransition, Address: in.Address, Source: in.Source,
			Summary: fmt.Sprintf("%s can't be created shelved: it has no disks yet", in.Address),
			Detail:  []string{`Create it with state = "running" or "stopped", and shelve it then.`}})
		return false
	}
	if given.Index.Flavors[in.Flavor] == nil || given.Index.Images[in.Image] == nil && !in.IsBlank() &&
		in.BootVolume() == "" {
		out.Fail(plan.Message{Code: plan.CodeUnsupported, Address: in.Address, Source: in.Source,
			Summary: fmt.Sprintf("%s has no flavor or no image", in.Address)})
		return false
	}
	_, ok := CheckNeeds(given, out, in, nil)
	return ok && checkBootable(given, out, in) && CheckFlavor(given, out, in)
}

// checkBootable reports whether a new instance has something to boot, and a disk to install it on.
func checkBootable(given *input.Given, out *draft.Draft, in *spec.Instance) bool {
	if in.BootVolume() != "" {
		return checkBootVolume(given, out, in)
	}
	if _, shelved := given.State.Shelved.Get(string(in.Address)); shelved || !in.IsBlank() {
		return true
	}
	m := plan.Message{Code: plan.CodeUnsupported, Address: in.Address, Source: in.Source}
	switch {
	case !in.HasInstaller() && !slices.Equal(in.BootOrder, []spec.BootDevice{spec.BootDisk}):
		m.Summary = fmt.Sprintf("%s has no image, so its disk would be empty, and it has nothing else to boot",
			in.Address)
		m.Detail = []string{"Write image = image.NAME. Or install a system: with cdrom { image = image.NAME } for " +
			`an ISO, or with boot_order = ["disk", "network"].`,
			`If the empty disk is meant, such as to restore a backup onto it, write boot_order = ["disk"].`}
		if given.Undeletable(in.Address) != nil {
			m.Detail = append(m.Detail,
				fmt.Sprintf("%s brings back its disks from the trash.", advise.Command("undelete %s", in.Address)))
		}
	case given.Index.Flavors[in.Flavor].Disk == 0:
		m.Summary = fmt.Sprintf("%s has no image, and %s gives its empty disk no size", in.Address, in.Flavor)
	default:
		return true
	}
	out.Fail(m)
	return false
}

// CheckFlavor reports whether an instance's flavor meets the minimum RAM and disk of its image.
func CheckFlavor(given *input.Given, out *draft.Draft, in *spec.Instance) bool {
	flavor, image := given.Index.Flavors[in.Flavor], given.ImageOf(in)
	if !checkBootSecurity(out, in, flavor, image) {
		return false
	}
	if image == nil {
		return true
	}
	var lacks []string
	if flavor.RAM < image.MinRAM {
		lacks = append(lacks, fmt.Sprintf("min_ram is %d MiB, flavor %s has %d", image.MinRAM, flavor.Name, flavor.RAM))
	}
	if flavor.Disk > 0 && flavor.Disk < image.MinDisk {
		lacks = append(lacks,
			fmt.Sprintf("min_disk is %d MiB, flavor %s has %d", image.MinDisk, flavor.Name, flavor.Disk))
	}
	if in.BootVolume() != "" { // For other instances, the language knows the properties and checks this.
		if _, err := spec.TopologyOf(spec.MergeProperties(image.Properties, in.Properties), flavor.VCPUs); err != nil {
			lacks = append(lacks, err.Error())
		}
	}
	if len(lacks) == 0 {
		return true
	}
	out.Fail(plan.Message{Code: plan.CodeFlavorTooSmall, Address: in.Address, Source: in.Source,
		Summary: fmt.Sprintf("%s: the flavor is too small for image %s", in.Address, image.Name), Detail: lacks})
	return false
}

// RefuseWithSibling refuses to destroy an element of a block in which another change was refused. The rest of that edit
// may be unintended too: dropping an element from the middle of a list looks like a refused change of one instance plus
// the termination of another.
func RefuseWithSibling(out *draft.Draft, a spec.Address, action string) bool {
	refused := out.RefusedIn(a.Block())
	if refused == "" || refused == a {
		return refused != ""
	}
	ReportRefusedSibling(out, a, action, refused)
	return true
}

// ReportRefusedSibling reports that an action is not taken because a change of something related was refused.
func ReportRefusedSibling(out *draft.Draft, a spec.Address, action string, refused spec.Address) {
	out.Fail(plan.Message{Code: plan.CodeBesideRefused, Address: a,
		Summary: fmt.Sprintf("%s isn't %s: a change of %s is refused", a, action, refused),
		Detail:  []string{"Fix that error first. Then the plan shows whether this change is still needed."}})
}

// KeepPoolAdvice returns the lines that show how to keep an instance or volume in its current pool.
func KeepPoolAdvice(given *input.Given, in state.Pool) []string {
	if a := given.PoolAddress(in); a != "" {
		return []string{"It stays where it is with:", "", fmt.Sprintf("pool = %s", a)}
	}
	if !in.Traits().Files {
		return []string{fmt.Sprintf("It stays where it is if you put the pool block for %s back, and name it.", in.Path)}
	}
	name := path.Base(in.Dir())
	if in.Dir() == state.DefaultPool {
		name = "libvirt"
	}
	label := name
	for n := 2; given.Index.Pools[spec.NewAddress("pool", label)] != nil; n++ {
		label = fmt.Sprintf("%s-%d", name, n)
	}
	lines := []string{
		"It stays where it is with a block for that directory:", "", fmt.Sprintf("pool %q {", label),
		fmt.Sprintf("  path = %q", in.Dir()), "}", "",
		"and in its own block:", "", fmt.Sprintf("pool = %s", spec.NewAddress("pool", label)),
	}
	if in.Shared {
		lines = slices.Insert(lines, 4, "  shared = true")
	}
	return lines
}
