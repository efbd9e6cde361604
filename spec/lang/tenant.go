package lang

import (
	"slices"

	"github.com/hashicorp/hcl/v2"

	"github.com/novaplan/novaplan/spec"
)

// A tenant's blocks get their prefix before any is evaluated, so references yield full addresses from the start. Hints
// that say what to write use spec.Address.Local.

// hostStackKinds lists the kinds of blocks with addresses that only the host stack may have.
var hostStackKinds = []string{"zone", "host", "aggregate", "pool", "bucket", "backup_key"}

func (ev *evaluator) hasHosts() bool { return len(ev.kinds["host"].list) > 0 }

// resemblesTenant reports whether the folder is a tenant, unless the catalog says that it is the host stack.
func (ev *evaluator) resemblesTenant(s *spec.Spec) bool {
	return !ev.hasHosts() && s.Stack != spec.DefaultStack
}

// decideTenant makes the folder a tenant if the decoded novaplan block and the catalog say so.
func (ev *evaluator) decideTenant(c *topLevelBlocks, s *spec.Spec) {
	if !ev.resemblesTenant(s) || !isSettingName(s.Stack) {
		return
	}
	catalog := ev.fetchCatalog()
	ev.catalog.silent = ev.catalog.failed
	if catalog == nil && !ev.offline || catalog != nil && catalog.Stack == s.Stack {
		return
	}
	stack := c.novaplan[0].content.attr(settingsTable.sch, "stack").expr.Range()
	if catalog == nil {
		ev.warnf(stack, "Shared blocks not checked",
			"What other stacks share is known here once `novaplan plan` has run in this folder.")
		ev.catalog.silent = true
		return
	}
	if err := spec.CheckTenantName(s.Stack); err != nil {
		ev.errorf(stack, "Invalid value for stack", "%s.", err)
		ev.catalog.silent = true
		return
	}
	s.Tenant, ev.tenant = true, s.Stack
	prefix := func(b *block) {
		if b.state != waiting {
			ev.errorOnce(stack, "Invalid value for stack", "The name of a stack without hosts is part of its "+
				"blocks' addresses, so that the novaplan block can't refer to blocks.")
		}
		b.address = b.address.In(ev.tenant)
	}
	for _, call := range ev.callList {
		prefix(call.block)
	}
	for _, k := range allKinds() {
		for _, b := range ev.kinds[k.name()].list {
			prefix(b)
		}
		delete(ev.base.Variables, k.name()) // If the root was evaluated already, it lacks the shared blocks.
	}
	ev.catalog.adopted = false
	ev.adoptCatalog()
}

// checkStack reports conflicts with the folder's role as host stack or tenant.
func (ev *evaluator) checkStack(c *topLevelBlocks, s *spec.Spec) {
	switch catalog := ev.catalog.spec; {
	case s.Tenant:
		ev.checkTenant(c, s)
	case !ev.catalog.missed || ev.catalog.failed || ev.partial || ev.offline && ev.catalog.silent:
	case catalog == nil && ev.resemblesTenant(s):
		ev.diags = slices.Insert(ev.diags, 0, &hcl.Diagnostic{
			Severity: hcl.DiagError, Summary: "The fleet's shared blocks aren't known",
			Detail: "The stack \"" + s.Stack + "\" has no hosts and refers to blocks that it doesn't declare. " +
				"To look them up in the fleet, it needs NOVAPLAN_ADDR, or a plan made earlier in this folder.",
		})
	case ev.catalog.missedOfHostStack && s.Stack != catalog.Stack:
		ev.explainOtherStack(s)
	}
}

// explainOtherStack says why a folder can't refer to the host stack's blocks although it isn't the host stack's.
func (ev *evaluator) explainOtherStack(s *spec.Spec) {
	if s.Stack != spec.DefaultStack {
		for _, b := range ev.kinds["host"].list {
			ev.refuseInTenant(b.def, "host")
		}
	} else if !ev.hasHosts() {
		ev.diags = slices.Insert(ev.diags, 0, &hcl.Diagnostic{
			Severity: hcl.DiagError, Summary: "The stack has no name",
			Detail: "The folder refers to blocks that the stack \"" + ev.catalog.spec.Stack + "\" shares. " +
				"To use them, name this stack: novaplan { stack = \"...\" }.",
		})
	}
}

func (ev *evaluator) checkTenant(c *topLevelBlocks, s *spec.Spec) {
	for _, kind := range hostStackKinds {
		for _, b := range ev.kinds[kind].list {
			ev.refuseInTenant(b.def, kind)
		}
	}
	settings := map[string][]*block{
		"scheduler": c.scheduler, "migration": c.migration, "fencing": c.fencing, "quota": c.quotas,
	}
	for kind, blocks := range settings {
		for _, b := range blocks {
			ev.refuseInTenant(b.def, kind)
		}
	}
}

func (ev *evaluator) refuseInTenant(at hcl.Range, kind string) {
	ev.errorf(at, "Block of the host stack", "%s blocks belong to the folder of the host stack, %q. "+
		"A stack that uses its hosts can't have them.", kind, ev.catalog.spec.Stack)
}

// checkTenantImage refuses a path as the source of a tenant's image.
func (a *arg) checkTenantImage(source string) {
	if a.ev.tenant != "" {
		a.invalid("In a stack without hosts, the source of %s is an http or https URL, this is %q. "+
			"Servers would read that path on their own disks. Such an image belongs to the folder of the host "+
			"stack, %q, which can share it.", a.blockKind(), source, a.ev.catalog.spec.Stack)
	}
}

// checkTenantSegment refuses that a tenant names a bridge or libvirt network, which might be for management or storage.
func checkTenantSegment(a *arg, _ *spec.Network) {
	if a.ev.tenant != "" {
		a.invalid("Only the host stack, %q, can set %s. Write physical_network, with a name that it has put into "+
			"its hosts' bridge_mappings, or use a network that it shares.", a.ev.catalog.spec.Stack, a.name)
	}
}

// checkTenantSwitch refuses Open vSwitch in a tenant: a port without a tag carries all VLANs there.
func checkTenantSwitch(a *arg, n *spec.Network) {
	if a.ev.tenant != "" && n.OpenVSwitch {
		a.invalid("Only the host stack, %q, can set openvswitch. Use a physical network on a Linux bridge.",
			a.ev.catalog.spec.Stack)
	}
}

// checkTenantTag keeps a tenant's guest out of the other VLANs that a bridge carries.
func checkTenantTag(a *arg, _ *spec.NIC) {
	if a.ev.tenant != "" {
		a.invalid("Only the host stack, %q, can set vlan. Use a network with a segmentation_id from the "+
			"quota's network_vlan_ranges.", a.ev.catalog.spec.Stack)
	}
}

// checkTenantRemoval refuses that a tenant forgets an object, which would then use a host outside of any quota.
func (ev *evaluator) checkTenantRemoval(b *block, r removedBlock) {
	if ev.tenant != "" && !r.destroy {
		ev.errorf(b.def, "Block of the host stack", "removed blocks without destroy = true belong to the folder of "+
			"the host stack, %q: what is forgotten stays on its hosts. Write destroy = true, or keep the object.",
			ev.catalog.spec.Stack)
	}
}
