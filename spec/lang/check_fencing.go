package lang

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/hashicorp/hcl/v2"

	"github.com/novaplan/novaplan/internal/lazy"
	"github.com/novaplan/novaplan/spec"
)

// warnFencingOff warns of settings that wait for enabled = true, unless the folder says enabled = false.
func (ev *evaluator) warnFencingOff(blocks []*block, s *spec.Spec) {
	const summary, effect = "Fencing is not enabled", "No host is switched off unless you run novaplan fence. "
	if len(blocks) > 0 {
		if blocks[0].content.attr(fencingTable.sch, "enabled") == nil && !s.Tenant {
			ev.warnOnce(blocks[0].def, summary,
				effect+"Write enabled = true to let a server do it, or enabled = false.")
		}
	} else if i := slices.IndexFunc(s.Hosts, func(h spec.Host) bool { return h.Fence != nil }); i >= 0 {
		ev.warnOnce(ev.fenceRange(&s.Hosts[i], 0, ""), summary, effect+"To let a server fence silent hosts, check the "+
			"devices with `novaplan doctor`, then write fencing { enabled = true }. enabled = false ends this warning.")
	}
}

// checkFences checks the devices of all hosts. Until fencing is enabled their mistakes are warnings, because earlier
// versions accepted any fence block.
func (ev *evaluator) checkFences(s *spec.Spec) {
	report := ev.errorOnce
	if !s.Fencing.Enabled {
		report = ev.warnOnce
	}
	type use struct {
		host  spec.Address
		level int
	}
	uses := map[string]use{}
	for i := range s.Hosts {
		h := &s.Hosts[i]
		if h.Fence == nil && s.Fencing.Enabled && s.Fencing.Leases == "" {
			ev.warnOnce(ev.fenceRange(h, 0, ""), "Host can't be fenced", fmt.Sprintf("If %s dies, its guests stay "+
				"down. Give it a fence block, or set leases in the fencing block.", h.Address))
		}
		if len(writtenFences(h)) == 0 || ev.blockAt(h.Address).failed {
			continue
		}
		for n, f := range writtenFences(h) {
			if err := spec.CheckFenceAgent(f.Agent); err != nil {
				report(ev.fenceRange(h, n, "agent"), "Unusable fence agent", err.Error()+".")
			}
			for _, name := range sortedKeys(f.Options) {
				value, _ := f.Options[name].Plain()
				if err := spec.CheckFenceOption(name, value); err != nil {
					// The line of the options isn't quoted, since it may hold a password.
					report(ev.fenceRange(h, n, ""), fmt.Sprintf("Unusable fence option %.80q", name),
						fmt.Sprintf("In this block, %v.", err))
				}
			}
			device, this := identifyDevice(h, f), use{h.Address, cmp.Or(f.Level, 1)}
			switch other, used := uses[device]; {
			case len(ev.unset) > 0: // The options that tell devices apart may be missing.
			case used && other.host != h.Address:
				report(ev.fenceRange(h, n, ""), "Duplicate fence device", fmt.Sprintf("%s has this device too, so the "+
					"wrong host could be switched off. Give each host its own ip or plug.", other.host))
			case other == this:
				report(ev.fenceRange(h, n, ""), "Duplicate fence device", "The host has this device twice in one "+
					"level. Give each power supply its own ip or plug.")
			default:
				uses[device] = this
			}
		}
	}
}

// fenceTuning matches the options that say how a device is spoken to, and not which.
var fenceTuning = lazy.Regexp(`^(username|login|lanplus|cipher|auth|privlvl|retry_on|ssl.*|.*_(timeout|wait))$`)

// identifyDevice returns a text that is equal for blocks that differ at most in their logins, tuning and levels.
func identifyDevice(h *spec.Host, f spec.Fence) string {
	parts := []string{f.Agent}
	if h.Simulated() { // Each has devices of its own.
		parts = append(parts, string(h.Address))
	}
	for name, value := range f.Options {
		if key := spec.FenceOptionKey(name); !fenceTuning().MatchString(key) && !spec.IsFencePassword(key) {
			key = cmp.Or(map[string]string{"ipaddr": "ip", "port": "plug"}[key], key)
			plain, _ := value.Plain()
			parts = append(parts, key+"="+plain+string(value.HMAC))
		}
	}
	slices.Sort(parts)
	return fmt.Sprintf("%q", parts)
}

// fenceRange returns where a host's device n, or an attribute of it, is written. A dynamic block stands for all later
// devices.
func (ev *evaluator) fenceRange(h *spec.Host, n int, field string) hcl.Range {
	b := ev.blockAt(h.Address)
	for _, it := range b.content.blocks {
		info := b.kind.schema().blocks[it.nested]
		if info.name != "fence" {
			continue
		}
		if n--; n >= 0 && it.dynamic == nil {
			continue
		}
		if item := it.content.attr(info.schema, field); item != nil {
			return item.expr.Range()
		}
		return it.def
	}
	return b.def
}

// checkRestorable requires a replica, or backups that outlive the host, if the instance is to be restored from them.
func (c *checker) checkRestorable(i *spec.Instance) {
	if i.OnHostLoss != spec.LossRestore || i.Replica != nil || c.ev.defaultBackup().failed {
		return
	}
	const summary = "No backup to restore from"
	if !i.Backup.HasPlace() {
		c.fail("on_host_loss", summary,
			"on_host_loss = \"restore\" needs a replica block, or a backup block with a folder or a shared pool.")
	} else if pool := lookupElement[spec.Pool](c.ev, i.Backup.Pool); pool != nil && !pool.Shared {
		c.fail("on_host_loss", summary, "%s isn't shared, so the backups in it are lost with the host. Give the "+
			"backup block a folder or a shared pool.", pool.Address)
	}
}
