package lang

import (
	"fmt"
	"maps"

	"github.com/novaplan/novaplan/spec"
)

// quotaTable describes quota blocks. They can be repeated like blocks with addresses, but nothing refers to them.
var quotaTable = (&table[spec.Quota]{
	kindName: "quota",
	doc: "Limits what the stack named by the label may have. With `for_each`, the keys name the stacks. Only the " +
		"host stack's folder has quotas.",
	fields: []field[spec.Quota]{
		countLimit(spec.QuotaInstances).withDoc("number of instances"),
		countLimit(spec.QuotaVCPUs).withDoc("virtual CPUs of all instances"),
		sizeLimit(spec.QuotaRAM, 1).withDoc("memory of all instances"),
		sizeLimit(spec.QuotaDisk, gibibyte).withDoc("disks of all instances, and volumes"),
		countLimit(spec.QuotaVolumes).withDoc("number of volumes"),
		countLimit(spec.QuotaSnapshots).withDoc("number of snapshots, including what `backup` blocks keep"),
	},
	newValue:    func(b *block) spec.Quota { return spec.Quota{Source: b.source()} },
	setIdentity: func(q *spec.Quota, _ spec.Address, name string) { q.Stack = name },
}).build("quota")

func countLimit(r spec.Resource) field[spec.Quota] {
	return limitField(r, intField(string(r), 0, 1<<30, func(n *int) *int { return n }))
}

func sizeLimit(r spec.Resource, unit spec.MiB) field[spec.Quota] {
	return limitField(r, sizeField(string(r), unit, 0, func(m *spec.MiB) *spec.MiB { return m }))
}

// limitField stores what inner reads as the limit of a resource.
func limitField[N int | spec.MiB](r spec.Resource, inner field[N]) field[spec.Quota] {
	return newField(inner.name, inner.typ, func(a *arg, q *spec.Quota) {
		n := N(-1)
		if inner.set(a, &n); n < 0 {
			return
		}
		limits := map[spec.Resource]int64{r: int64(n)} // The elements of a block share the map that they start with.
		maps.Copy(limits, q.Limits)
		q.Limits = limits
	}).withDefaultDoc("no limit")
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
			case !isSettingName(q.Stack):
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
