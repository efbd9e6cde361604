package lang

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"

	"github.com/novaplan/novaplan/spec"
)

// evalFolder evaluates the collected blocks into s and checks the result.
func (ev *evaluator) evalFolder(c *topLevelBlocks, in *inputs, s *spec.Spec) {
	ev.declareVariables(c.variables)
	ev.resolveVariables(in)
	ev.sortLocals()
	mayBeTenant := ev.catalog.fetch != nil && !ev.hasHosts()
	if mayBeTenant {
		ev.decodeIdentity(c, s)
		ev.decideTenant(c, s)
	}
	ev.readStates(c)
	if ev.walk((*evaluator).evalBlocks); ev.cancelled() {
		return
	}
	ev.walk(func(in *evaluator) {
		if in.call != nil {
			in.finishModule()
			in.applyDependsOn()
		}
	})
	ev.assembleSpec(s)
	if !mayBeTenant {
		ev.decodeIdentity(c, s)
	}
	if s.Fleet == "" && s.Tenant {
		s.Fleet = ev.catalog.spec.Fleet
	}
	s.Fleet = cmp.Or(s.Fleet, "default")
	ev.decodeSettings(c, s)
	s.Quotas = ev.evalQuotas(c.quotas)
	ev.declareOutputs(c.outputs)
	s.Moved, s.Removed = ev.evalHistory()
	ev.checkStates(s)
	s.Checks = ev.evalChecks()
	ev.checkOutputs(s)
	ev.checkFolder(s)
	ev.checkStack(c, s)
}

func (ev *evaluator) sortLocals() {
	slices.SortFunc(ev.localList, func(a, b *local) int {
		if c := strings.Compare(a.rng.Filename, b.rng.Filename); c != 0 {
			return c
		}
		return a.rng.Start.Byte - b.rng.Start.Byte
	})
}

// evalBlocks evaluates the values and the blocks with addresses of the folder, or of a module's instance.
func (ev *evaluator) evalBlocks() {
	if ev.call != nil {
		for _, name := range sortedKeys(ev.variables) {
			ev.evalArgument(ev.variables[name])
			ev.validateVariable(ev.variables[name])
		}
	}
	for _, l := range ev.localList {
		ev.evalLocal(l)
	}
	ev.expandInstances()
	for _, k := range allKinds() {
		for _, b := range ev.kinds[k.name()].list {
			if ev.cancelled() {
				return
			}
			ev.evalBlock(b)
		}
	}
}

// assembleSpec puts the evaluated blocks into spec order.
func (ev *evaluator) assembleSpec(s *spec.Spec) {
	s.Zones = gatherElements[spec.Zone](ev, "zone")
	s.Hosts = gatherElements[spec.Host](ev, "host")
	s.Aggregates = gatherElements[spec.Aggregate](ev, "aggregate")
	s.Buckets = gatherElements[spec.Bucket](ev, "bucket")
	s.BackupKeys = gatherElements[spec.BackupKey](ev, "backup_key")
	s.Pools = gatherElements[spec.Pool](ev, "pool")
	s.Flavors = ev.withDerived(gatherElements[spec.Flavor](ev, "flavor"))
	s.Images = gatherElements[spec.Image](ev, "image")
	s.Networks = gatherElements[spec.Network](ev, "network")
	s.Groups = gatherElements[spec.ServerGroup](ev, "server_group")
	s.Keypairs = gatherElements[spec.Keypair](ev, "keypair")
	s.SecurityGroups = resolveSelf(gatherElements[spec.SecurityGroup](ev, "security_group"))
	s.Snapshots = gatherElements[spec.Snapshot](ev, "snapshot")
	s.Volumes = gatherElements[spec.Volume](ev, "volume")
	s.Instances = gatherElements[spec.Instance](ev, "instance")
}

func gatherElements[T any](ev *evaluator, kind string) []T {
	list := ev.allBlocks(kind)
	total := 0
	for _, b := range list {
		part, _ := b.elements.([]T)
		total += len(part)
	}
	if len(list) == 1 {
		part, _ := list[0].elements.([]T)
		return part
	}
	if total == 0 {
		return nil
	}
	all := make([]T, 0, total)
	for _, b := range list {
		part, _ := b.elements.([]T)
		if all = append(all, part...); kind == "instance" && len(part) > 0 {
			b.elements = slices.Clip(all[len(all)-len(part):]) // so that the folder doesn't keep a second copy alive
		}
	}
	return all
}

// decodeIdentity decodes the novaplan block. It leaves an unset fleet empty.
func (ev *evaluator) decodeIdentity(c *topLevelBlocks, s *spec.Spec) {
	s.Stack = spec.DefaultStack
	if b := ev.singleBlock(c.novaplan, "novaplan"); b != nil {
		decodeOne(ev, b, settingsTable, s)
		if item := b.content.attr(settingsTable.sch, "required_version"); item != nil && s.RequiredVersion != "" {
			a := arg{ev: ev, item: item, expr: item.expr, rng: item.rng, name: "required_version", refs: item.refs}
			a.checkVersion(s.RequiredVersion, ev.version)
		}
	}
}

// decodeSettings decodes the other blocks that a folder has once.
func (ev *evaluator) decodeSettings(c *topLevelBlocks, s *spec.Spec) {
	if b := ev.singleBlock(c.scheduler, "scheduler"); b != nil {
		s.Scheduler.Source = b.source()
		decodeOne(ev, b, schedulerTable, &s.Scheduler)
	}
	if b := ev.singleBlock(c.migration, "migration"); b != nil {
		s.Migration.Source = b.source()
		decodeOne(ev, b, migrationTable, &s.Migration)
	}
	if b := ev.singleBlock(c.fencing, "fencing"); b != nil {
		s.Fencing.Source = b.source()
		decodeOne(ev, b, fencingTable, &s.Fencing)
	}
	s.Backup = ev.defaultBackup().limits
	ev.warnFencingOff(c.fencing, s)
}

// decodeOne decodes a block that can't be repeated.
func decodeOne[T any](ev *evaluator, b *block, t *table[T], dst *T) {
	ev.requireContent(b.content, t.sch, nil)
	t.fill(ev, b.content, scope{}, dst, allItems)
	t.checkRequired(ev, b.content, withArticle(t.sch.title))
}

// checkFolder checks the rules that span several blocks.
func (ev *evaluator) checkFolder(s *spec.Spec) {
	ev.checkNames(s)
	ev.checkHosts(s)
	ev.checkFences(s)
	ev.checkRawPools(s)
	ev.checkAddresses(s)
	ev.checkAdoptions(s)
	if ev.replay == nil { // A replay has no warnings, and this one takes quadratic time.
		ev.warnSharedAddresses(s)
		ev.warnSharedSMBIOSUUIDs(s)
	}
	all := ev.withCatalog(s)
	ev.checkVolumes(all)
	ev.checkReplicas(all)
	ev.checkSecurity(all)
	ev.checkImages(all)
	ev.checkHardware(s, all)
	ev.checkDependencies(s)
	ev.warnDrainByFlag(s)
}

// checkNames finds blocks of one kind with the same name. That of a volume is its serial number, which need be
// unique only within a guest.
func (ev *evaluator) checkNames(s *spec.Spec) {
	type named struct{ kind, name string }
	seen := make(map[named]spec.Address, len(s.Instances))
	for b := range s.Heads() {
		if b.Name == "" || b.Address.Kind() == "volume" {
			continue
		}
		key := named{b.Address.Kind(), b.Name}
		first, taken := seen[key]
		if !taken {
			seen[key] = b.Address
			continue
		}
		rng, other := ev.attrRange(b.Address, "name"), ev.attrRange(first, "name")
		ev.errorOnce(rng, "Duplicate name",
			fmt.Sprintf("%s and %s (%s) are both named %q. Names are unique among %s blocks.",
				b.Address, first, fileLine(other), b.Name, key.kind))
	}
}

// attrRange returns the range of an attribute of the block at addr, or of the block's header if the attribute is
// omitted.
func (ev *evaluator) attrRange(addr spec.Address, field string) hcl.Range {
	b := ev.blockAt(addr)
	if item := b.findArgument(field); item != nil {
		return item.expr.Range()
	}
	return b.def
}
