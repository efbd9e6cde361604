package port

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// capabilityDropsMacvtap is "true" for a host whose libvirt forgets a guest's macvtaps when it rewrites its AppArmor
// profile, as it does after each copy of a disk. A host block overrides it.
const capabilityDropsMacvtap = "drops_macvtap"

// WarnMacvtaps warns of the guests that a backup, a snapshot or a round of their replica may take off the network.
func WarnMacvtaps(given *input.Given, out *draft.Draft) {
	if !slices.ContainsFunc(given.Spec.Networks, func(n spec.Network) bool { return n.Macvtap != "" }) {
		return
	}
	goesTo, isCopied := map[spec.Address]spec.Address{}, map[spec.Address]bool{}
	for _, j := range out.Jobs {
		if op := &j.Op; op.Action == state.Create || op.Action == state.Migrate {
			goesTo[op.Instance] = op.To
		} else if op.Action == state.SnapshotOrBackup || op.Action == state.MoveDisks {
			isCopied[op.Instance] = true
			if op.Volume != nil {
				isCopied[op.Volume.Address] = true
			}
		}
	}
	isVolumeCopied := func(a spec.Attach) bool {
		v := given.Index.Volumes[a.Volume]
		return isCopied[a.Volume] || v != nil && v.Backup != nil
	}
	isMacvtap := func(nic spec.NIC) bool {
		n := given.Index.Networks[nic.Network]
		return n != nil && n.Macvtap != ""
	}
	var lines []string
	for i := range given.Spec.Instances {
		want := &given.Spec.Instances[i]
		hasCopies := want.Backup != nil || want.Replica != nil || isCopied[want.Address] ||
			slices.ContainsFunc(want.Attach, isVolumeCopied)
		if !hasCopies || !given.Owns(want.Address) || !slices.ContainsFunc(want.NICs, isMacvtap) {
			continue
		}
		host := goesTo[want.Address]
		if have, ok := given.State.Instances.Get(string(want.Address)); ok {
			host = cmp.Or(host, have.Host)
		}
		if dropsMacvtap(given, host) {
			lines = append(lines, given.Describe(want.Address))
		}
	}
	if len(lines) > 0 {
		out.Warn(plan.Message{Code: plan.CodeMacvtap,
			Summary: "guests on a macvtap may lose their network at a backup, a snapshot or a round of their replica",
			Detail: append(phrase.Abridge(lines, maxListed, "And %d more."), fmt.Sprintf(
				"libvirt before 12.3 then drops the macvtap from their AppArmor profile. On each host, add the line "+
					"`/dev/tap[0-9]* rw,` to /etc/apparmor.d/local/abstractions/libvirt-qemu. Then write "+
					"capabilities = { %s = \"false\" } in its block.", capabilityDropsMacvtap))})
	}
}

func dropsMacvtap(given *input.Given, host spec.Address) bool {
	block, seen := given.Index.Hosts[host], given.Observed.Hosts[host]
	return block != nil && seen != nil &&
		cmp.Or(block.Capabilities[capabilityDropsMacvtap], seen.Inventory.Capabilities[capabilityDropsMacvtap]) == "true"
}
