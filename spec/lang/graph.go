package lang

import (
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"

	"github.com/novaplan/novaplan/spec"
)

// Graph holds the references between the blocks of a folder.
type Graph struct {
	Nodes []GraphNode
	Edges []GraphEdge
}

// GraphNode is a block, a variable, a local value or an output; a module is one node. Names are those that the folder
// writes, without a tenant's prefix. A block that another stack shares has no Source.
type GraphNode struct {
	Name   string // "instance.web", "local.hosts", "var.drain"
	Source spec.Source
}

// GraphEdge says that From refers to To.
type GraphEdge struct{ From, To string }

// Graph returns the references of the folder, nodes in spec order. A reference to a whole kind
// (zone[each.value]) is an edge to each of its blocks.
func (f *Folder) Graph() Graph {
	g := graphBuilder{ev: f.ev, seen: map[GraphEdge]bool{}, shared: map[*block]bool{}}
	for _, name := range sortedKeys(f.ev.variables) {
		g.addNode("var."+name, f.ev.variables[name].rng)
	}
	for _, l := range f.ev.localList {
		g.addNode("local."+l.name, l.rng)
		g.addRefs("local."+l.name, l.item.refs)
	}
	for _, k := range allKinds() {
		for _, b := range f.ev.kinds[k.name()].list {
			g.addNode(b.title(), b.def)
			g.addContent(b.title(), b.content, k.schema())
		}
	}
	for _, call := range f.ev.callList {
		g.addNode(call.title(), call.def)
		g.addContent(call.title(), call.content, moduleTable.sch)
		for _, name := range sortedKeys(call.args) {
			g.addRefs(call.title(), call.args[name].refs)
		}
	}
	for _, b := range f.ev.top.checks {
		name := string(spec.NewAddress("check", b.label))
		g.addNode(name, b.def)
		g.addContent(name, b.content, checkTable.sch)
	}
	for _, b := range f.ev.quotas {
		g.addNode(b.title(), b.def)
		g.addContent(b.title(), b.content, quotaTable.sch)
	}
	for _, o := range f.ev.outputs {
		g.addNode("output."+o.name, o.rng)
		g.addRefs("output."+o.name, o.value.refs)
	}
	return g.Graph
}

// SettingsNode stands for the blocks that apply to the whole folder, such as scheduler and backup.
const SettingsNode = "settings"

// SettingsEdges returns the references of the blocks that Graph leaves out, as edges from SettingsNode.
func (f *Folder) SettingsEdges() []GraphEdge {
	g := graphBuilder{ev: f.ev, seen: map[GraphEdge]bool{}, shared: map[*block]bool{}}
	var add func(*content)
	add = func(c *content) {
		for i := range c.attrs {
			g.addRefs(SettingsNode, c.attrs[i].refs)
		}
		for i := range c.blocks {
			if d := c.blocks[i].dynamic; d != nil {
				g.addRefs(SettingsNode, d.forEach.refs)
			}
			add(c.blocks[i].content)
		}
	}
	top := f.ev.top
	for _, b := range slices.Concat(top.novaplan, top.scheduler, top.migration, top.fencing, top.backup) {
		add(b.content)
	}
	return g.Edges
}

type graphBuilder struct {
	Graph
	ev     *evaluator
	seen   map[GraphEdge]bool
	shared map[*block]bool
}

func (g *graphBuilder) addNode(name string, rng hcl.Range) {
	g.Nodes = append(g.Nodes, GraphNode{Name: name, Source: sourceOf(rng)})
}

func (g *graphBuilder) addContent(from string, c *content, s *schema) {
	for i := range c.attrs {
		if f := c.attrs[i].field; s.fields[f].address {
			g.addRefs(from, c.attrs[i].expr.Variables())
		}
		g.addRefs(from, c.attrs[i].refs)
	}
	for i := range c.blocks {
		if d := c.blocks[i].dynamic; d != nil {
			g.addRefs(from, d.forEach.refs)
		}
		g.addContent(from, c.blocks[i].content, s.blocks[c.blocks[i].nested].schema)
	}
}

func (g *graphBuilder) addRefs(from string, refs []hcl.Traversal) {
	for _, t := range refs {
		root := t.RootName()
		name, named := stepName(t, 1)
		switch k, isKind := g.ev.kinds[root]; {
		case root == "var" || root == "local" || root == spec.ModuleKind:
			if named {
				g.addEdge(from, root+"."+name)
			}
		case isKind && named:
			g.addEdge(from, string(spec.NewAddress(root, name)))
			g.addShared(k.find(name))
		case isKind:
			for _, b := range g.ev.blocksOfKind(k) {
				g.addEdge(from, b.title())
				g.addShared(b)
			}
		}
	}
}

// addShared adds a node for b, once, if it is a block of another stack.
func (g *graphBuilder) addShared(b *block) {
	if b != nil && b.isShared() && !g.shared[b] {
		g.shared[b] = true
		g.Nodes = append(g.Nodes, GraphNode{Name: b.title()})
	}
}

func (g *graphBuilder) addEdge(from, to string) {
	e := GraphEdge{from, to}
	if !g.seen[e] && from != to {
		g.seen[e] = true
		g.Edges = append(g.Edges, e)
	}
}

// DOT renders the graph in the language of Graphviz.
func (g Graph) DOT() string {
	var b strings.Builder
	b.WriteString("digraph novaplan {\n  rankdir = \"RL\"\n  node [shape = box]\n")
	for _, n := range g.Nodes {
		b.WriteString("  " + dotQuote(n.Name) + "\n")
	}
	edges := slices.Clone(g.Edges)
	slices.SortFunc(edges, func(a, b GraphEdge) int {
		if c := strings.Compare(a.From, b.From); c != 0 {
			return c
		}
		return strings.Compare(a.To, b.To)
	})
	for _, e := range edges {
		b.WriteString("  " + dotQuote(e.From) + " -> " + dotQuote(e.To) + "\n")
	}
	b.WriteString("}\n")
	return b.String()
}

func dotQuote(s string) string {
	return `"` + strings.ReplaceAll(strings.ReplaceAll(s, `\`, `\\`), `"`, `\"`) + `"`
}
