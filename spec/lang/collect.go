package lang

import (
	"fmt"
	"slices"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"

	"github.com/novaplan/novaplan/spec"
)

// topLevelBlocks holds the top-level blocks that have no address, by type.
type topLevelBlocks struct {
	novaplan, scheduler, migration     []*block
	variables, outputs, moved, removed []*block
	quotas, checks, fencing, backup    []*block
	states                             []*block

	stateOf map[spec.Address]*stateBlock // the valid ones among states
}

// allKinds returns the kinds of blocks that have addresses, in evaluation order: a kind comes before the kinds that
// refer to it.
func allKinds() []kind {
	return []kind{
		zoneTable, poolTable, flavorTable, imageTable, networkTable, groupTable, keypairTable, securityGroupTable,
		backupKeyTable, bucketTable, hostTable, aggregateTable, volumeTable, snapshotTable, instanceTable,
	}
}

// plannedBlocks are known blocks that this version doesn't have.
var plannedBlocks = map[string]string{
	"data": "data blocks", "import": "import blocks",
	"auto_apply": "auto_apply blocks",
}

// foreignBlocks maps block types that aren't valid at the top level, mostly Terraform's, to advice.
var foreignBlocks = map[string]string{
	"resource":  `There are no resource blocks here: write instance "web" { ... }, network "lan" { ... } and so on.`,
	"provider":  "There are no providers here: hosts are reached by the uri in their host blocks. Remove the block.",
	"terraform": "There is no terraform block here: fleet and required_version are written in a novaplan block.",
	"notify":    "A notify block belongs into the server's own file, server.hcl: only a server sends notifications.",
	"fence":     "A fence block belongs into its host block. The settings for all hosts are in a fencing block.",
}

// unlabelledBlocks are the blocks that take no label.
var unlabelledBlocks = map[string]bool{
	"novaplan": true, "locals": true, "scheduler": true, "migration": true, "moved": true, "removed": true,
	"fencing": true, "backup": true,
}

// namedBlocks are the blocks that take a label and aren't among allKinds.
var namedBlocks = []string{"variable", "output", "quota", "module", "check", "state"}

func topSchema() *hcl.BodySchema {
	s := &hcl.BodySchema{}
	for _, k := range allKinds() {
		s.Blocks = append(s.Blocks, hcl.BlockHeaderSchema{Type: k.name(), LabelNames: []string{"label"}})
	}
	for _, name := range namedBlocks {
		s.Blocks = append(s.Blocks, hcl.BlockHeaderSchema{Type: name, LabelNames: []string{"name"}})
	}
	for _, name := range sortedKeys(unlabelledBlocks) {
		if unlabelledBlocks[name] {
			s.Blocks = append(s.Blocks, hcl.BlockHeaderSchema{Type: name})
		}
	}
	for _, known := range []map[string]string{plannedBlocks, foreignBlocks} {
		for _, name := range sortedKeys(known) {
			s.Blocks = append(s.Blocks, hcl.BlockHeaderSchema{Type: name})
		}
	}
	return s
}

func blockNames() []string {
	var names []string
	for _, b := range topSchema().Blocks {
		names = append(names, b.Type)
	}
	return names
}

// collect takes the top-level blocks out of body.
func (c *topLevelBlocks) collect(ev *evaluator, body hcl.Body) {
	if native, ok := body.(*hclsyntax.Body); ok {
		for name, a := range native.Attributes {
			ev.errorf(a.NameRange, "Unexpected argument",
				"Arguments stand inside of blocks. For a named value write locals { %s = ... }.", name)
		}
		for _, b := range native.Blocks {
			c.collectBlock(ev, b.Type, b.Labels, b.LabelRanges, b.Body, b.TypeRange)
		}
		return
	}
	got, diags := body.Content(topSchema())
	for _, d := range diags {
		ev.add(d)
	}
	if got == nil {
		return
	}
	for _, b := range got.Blocks {
		c.collectBlock(ev, b.Type, b.Labels, b.LabelRanges, b.Body, b.TypeRange)
	}
}

// collectBlock checks the type and labels of a top-level block and adds the block.
func (c *topLevelBlocks) collectBlock(
	ev *evaluator, typ string, labels []string, labelRanges []hcl.Range, body hcl.Body, typeRng hcl.Range,
) {
	if planned, ok := plannedBlocks[typ]; ok {
		instead := "Remove the block for now."
		if typ == "import" {
			instead = "Remove the block. Then `novaplan adopt -all -dry-run` prints blocks for the guests that exist."
		}
		ev.errorf(typeRng, "Not supported yet", "%s: this version of novaplan doesn't have them. %s", planned, instead)
		return
	}
	if instead, ok := foreignBlocks[typ]; ok {
		ev.errorf(typeRng, "Unsupported block", "%s", instead)
		return
	}
	def := typeRng
	if n := len(labelRanges); n > 0 {
		def = hcl.RangeBetween(typeRng, labelRanges[n-1])
	}
	b := &block{def: def}
	noLabel := unlabelledBlocks[typ]
	_, isKind := ev.kinds[typ]
	if !noLabel && !isKind && !slices.Contains(namedBlocks, typ) {
		ev.errorf(typeRng, "Unsupported block", "There is no block of type %q.%s", typ, didYouMean(typ, blockNames()))
		return
	}
	switch {
	case ev.refuseInModule(typ, def):
		return
	case typ == "backup" && len(labels) > 0:
		ev.errorf(labelRanges[0], "Too many labels", "A backup block takes no label: here it is for all instances. "+
			"For one of them, write it into the instance block.")
		return
	case noLabel && len(labels) > 0:
		ev.errorf(labelRanges[0], "Too many labels", "A %s block takes no label.", typ)
		return
	case typ == "state" && len(labels) != 1:
		ev.errorf(def, "Wrong number of labels", "A state block takes the state as its label: "+
			"state \"stopped\" { instance = ... }.")
		return
	case !noLabel && len(labels) != 1:
		ev.errorf(def, "Wrong number of labels", "A %s block takes one label: %s \"name\" { ... }.", typ, typ)
		return
	case !noLabel:
		b.label, b.labelRng = labels[0], labelRanges[0]
	}
	c.addBlock(ev, typ, b, body)
}

// addBlock reads the body of b, whose header is valid, and adds b to the blocks of its type.
func (c *topLevelBlocks) addBlock(ev *evaluator, typ string, b *block, body hcl.Body) {
	read := func(s *schema) {
		b.content = (&bodyReader{diags: &ev.diags, path: []string{typ}}).readBody(body, s, b.def, nil)
	}
	before := len(ev.diags)
	switch typ {
	case "novaplan":
		read(settingsTable.sch)
		c.novaplan = append(c.novaplan, b)
	case "scheduler":
		read(schedulerTable.sch)
		c.scheduler = append(c.scheduler, b)
	case "migration":
		read(migrationTable.sch)
		c.migration = append(c.migration, b)
	case "fencing":
		read(fencingTable.sch)
		c.fencing = append(c.fencing, b)
	case "backup":
		read(defaultBackupTable.sch)
		c.backup = append(c.backup, b)
	case "moved":
		read(movedTable.sch)
		c.moved = append(c.moved, b)
	case "removed":
		read(removedTable.sch)
		c.removed = append(c.removed, b)
	case "state":
		read(stateTable.sch)
		c.states = append(c.states, b)
	case "variable":
		read(variableTable.sch)
		c.variables = append(c.variables, b)
	case "output":
		read(outputTable.sch)
		c.outputs = append(c.outputs, b)
	case "quota":
		read(quotaTable.sch)
		c.quotas = append(c.quotas, b)
	case "check":
		read(checkTable.sch)
		c.checks = append(c.checks, b)
	case "module":
		ev.collectCall(b, body)
	case "locals":
		ev.collectLocals(body)
	default:
		k := ev.kinds[typ]
		read(k.kind.schema())
		c.registerBlock(ev, b, k)
	}
	for _, d := range ev.diags[before:] {
		if d.Severity == hcl.DiagError {
			ev.errors++
		}
	}
}

func (c *topLevelBlocks) registerBlock(ev *evaluator, b *block, k *kindBlocks) {
	b.kind = k.kind
	b.address = spec.NewAddress(k.kind.name(), b.label).InModule(ev.module)
	if b.label == "" {
		ev.errorf(b.labelRng, "Invalid label", "A label can't be empty.")
		return
	}
	if odd := invisibleCharWarning(b.label); odd != "" {
		ev.warnf(b.labelRng, "Invisible character", "%s", odd)
	}
	if old := k.byLabel[b.label]; old != nil {
		ev.errorf(b.def, "Duplicate "+k.kind.name(), "There is a block %s %q already, at %s. Was the file copied?",
			k.kind.name(), b.label, fileLine(old.def))
		return
	}
	k.byLabel[b.label] = b
	k.list = append(k.list, b)
	k.pending++
}

func (ev *evaluator) collectLocals(body hcl.Body) {
	attrs, diags := body.JustAttributes()
	for _, d := range diags {
		ev.add(d)
	}
	for name, a := range attrs {
		if old := ev.locals[name]; old != nil {
			first, second := old.rng, a.NameRange
			if first.Filename == second.Filename && first.Start.Byte > second.Start.Byte {
				first, second = second, first
			}
			ev.errorf(second, "Duplicate local value", "The local value %q is at %s already.", name, fileLine(first))
			continue
		}
		l := &local{name: name, item: newAttrItem(0, a.Expr, a.Range, nil), rng: a.NameRange}
		ev.locals[name] = l
		ev.localList = append(ev.localList, l)
	}
}

// singleBlock returns the first of blocks, or nil, and reports any others as duplicates.
func (ev *evaluator) singleBlock(blocks []*block, typ string) *block {
	for _, b := range blocks[min(1, len(blocks)):] {
		ev.errorf(b.def, "Duplicate "+typ, "%s",
			fmt.Sprintf("There is a %s block already, at %s.", typ, fileLine(blocks[0].def)))
	}
	if len(blocks) == 0 {
		return nil
	}
	return blocks[0]
}
