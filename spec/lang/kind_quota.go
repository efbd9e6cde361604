package lang

import (
	"fmt"
	"maps"
	"time"

	"github.com/zclconf/go-cty/cty"

	"github.com/novaplan/novaplan/spec"
)

// quotaTable describes quota blocks. They can be repeated like blocks with addresses, but nothing refers to them.
var quotaTable = (&table[spec.Quota]{
	kindName: "quota",
	doc: "Says what the stack named by the label may have and do; `\"*\"` stands for every tenant. With `for_each`, " +
		"the keys name the stacks. Only the host stack's folder has quotas.",
	fields: []field[spec.Quota]{
		countLimit(spec.QuotaInstances).withDefaultDoc("1000").withDoc("number of instances"),
		countLimit(spec.QuotaVCPUs).withDefaultDoc("4000").withDoc("virtual CPUs of all instances"),
		sizeLimit(spec.QuotaRAM, 1).withDefaultDoc("16 TiB").withDoc("memory of all instances"),
		sizeLimit(spec.QuotaDisk, gibibyte).withDefaultDoc("100 TiB").withDoc("disks of all instances, and volumes"),
		countLimit(spec.QuotaVolumes).withDefaultDoc("1000").withDoc("number of volumes"),
		countLimit(spec.QuotaSnapshots).withDefaultDoc("10000").
			withDoc("number of snapshots, including what `backup` blocks keep"),
		countLimit(spec.QuotaAddresses).withDefaultDoc("4 times `instances`").
			withDoc("NICs, `extra_ips` and reserved ports on other stacks' networks"),
		sizeLimit(spec.QuotaTrash, gibibyte).withDefaultDoc("3 times `disk`").
			withDoc("disks in the trash, above which the stack gets no new ones"),
		sizeLimit(spec.QuotaSpecSize, 1).withDefaultDoc("4 MiB").withDoc("the evaluated spec of a tenant's folder"),
		countLimit(spec.QuotaNetworks).withDefaultDoc("10").withDoc("number of networks with a `segmentation_id`"),
		durationLimit(spec.QuotaMaxRetention).withDefaultDoc("7 days").
			withDoc("longest `trash_retention`, and `window` of a resize"),
		durationLimit(spec.QuotaMaxTimeout).withDefaultDoc("10 minutes").
			withDoc("longest `shutdown_timeout`, `min_healthy_time` and `timeout` of a `ready` block"),
		durationLimit(spec.QuotaMinBackupInterval).withDefaultDoc("1 hour").
			withDoc("shortest `interval` of a backup, and of a replica if that is below 5m"),
		countLimit(spec.QuotaMaxPriority).withDefaultDoc("0").withDoc("highest `priority` of an instance"),
		permission(spec.QuotaShare).withDoc("whether the tenant may share blocks"),
		permission(spec.QuotaBackupFolders).withDoc("whether its backups may go to a `folder` on the servers"),
		permission(spec.QuotaBackupBuckets).withDoc("whether its backups may go to the buckets that are shared"),
		permission(spec.QuotaHoldHosts).withDoc("whether its guests may keep a host from being drained"),
		permission(spec.QuotaNetworkChecks).
			withDoc("whether the servers may connect to its guests for the `port` and `http` of a `ready` block"),
		refsField("pools", "pool", func(q *spec.Quota) *[]spec.Address { return &q.Pools }).
			withDefaultDoc("none").withDoc("pools for its disks and backups, beside the default pool"),
		newField("physical_networks", "list of strings", func(a *arg, q *spec.Quota) {
			q.PhysicalNetworks, _ = a.textList()
		}).withDefaultDoc("none").withDoc("keys of `bridge_mappings` on which it may have networks"),
		newField("network_vlan_ranges", "list of strings", readVLANRanges).withDefaultDoc("none").
			withDoc("VLANs for [its own networks](../servers/stacks.md#let-projects-make-their-own-networks), " +
				"such as `\"trunk:100:199\"`"),
	},
	newValue:    func(b *block) spec.Quota { return spec.Quota{Source: b.source()} },
	setIdentity: func(q *spec.Quota, _ spec.Address, name string) { q.Stack = name },
}).build("quota")

func readVLANRanges(a *arg, q *spec.Quota) {
	texts, _ := a.textList()
	q.VLANRanges = nil
	for _, text := range texts {
		r, err := spec.ParseVLANRange(text)
		if err != nil {
			a.invalid("%v.", err)
			return
		}
		q.VLANRanges = append(q.VLANRanges, r)
	}
}

func countLimit(r spec.Resource) field[spec.Quota] {
	return limitField(r, 1, intField(string(r), 0, 1<<30, func(n *int) *int { return n }))
}

func sizeLimit(r spec.Resource, unit spec.MiB) field[spec.Quota] {
	return limitField(r, 1, sizeField(string(r), unit, 0, func(m *spec.MiB) *spec.MiB { return m }))
}

func durationLimit(r spec.Resource) field[spec.Quota] {
	return limitField(r, time.Second, durationField(string(r), func(d *time.Duration) *time.Duration { return d }))
}

func permission(r spec.Resource) field[spec.Quota] {
	return newField(string(r), "bool", func(a *arg, q *spec.Quota) {
		if given, ok := a.boolean(); ok && given {
			setLimit(q, r, 1)
		} else if ok {
			setLimit(q, r, 0)
		}
	}).withDefaultDoc("false")
}

// limitField stores "unlimited", or what inner reads, as the limit of a resource.
func limitField[N ~int | ~int64](r spec.Resource, unit N, inner field[N]) field[spec.Quota] {
	return newField(inner.name, inner.typ, func(a *arg, q *spec.Quota) {
		v, ok := a.plainValue()
		if !ok {
			return
		}
		n := N(-1)
		if v.RawEquals(cty.StringVal("unlimited")) {
			setLimit(q, r, spec.Unlimited)
		} else if inner.set(a, &n); n >= 0 {
			setLimit(q, r, int64(n/unit))
		}
	})
}

func setLimit(q *spec.Quota, r spec.Resource, n int64) {
	limits := map[spec.Resource]int64{r: n} // The elements of a block share the map that they start with.
	maps.Copy(limits, q.Limits)
	q.Limits = limits
}

// evalQuotas checks the quota blocks and returns their elements.
func (ev *evaluator) evalQuotas(blocks []*block) []spec.Quota {
	var out []spec.Quota
	seen := map[string]*block{}
	for _, b := range blocks {
		b.kind, b.address = quotaTable, spec.NewAddress("quota", b.label)
		ev.quotas = append(ev.quotas, b)
		if count := b.content.attr(quotaTable.sch, "count"); count != nil {
			ev.errorf(count.rng, "Invalid count", "Stacks have names, not numbers: repeat a quota block with for_each.")
			continue
		}
		quotaTable.decode(ev, b)
		quotas, _ := b.elements.([]spec.Quota)
		for i, q := range quotas {
			switch old := seen[q.Stack]; {
			case !isSettingName(q.Stack) && q.Stack != spec.AllTenants:
				ev.errorOnce(b.def, "Invalid quota", fmt.Sprintf(
					"%q can't be the name of a stack, which has letters, digits, -, _ and ., at most 63.", q.Stack))
			case old != nil:
				ev.errorOnce(b.def, "Duplicate quota",
					fmt.Sprintf("The stack %q has a quota already, at %s.", q.Stack, fileLine(old.def)))
			default:
				(&checker{ev: ev, block: b, element: i}).checkQuota(&q)
				seen[q.Stack], out = b, append(out, q)
			}
		}
	}
	return out
}

func (c *checker) checkQuota(q *spec.Quota) {
	if ram := spec.MiB(q.Limits[spec.QuotaRAM]); ram > 0 && ram < gibibyte {
		c.warnSize("ram", ram, 1)
	}
}
