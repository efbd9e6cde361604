package whatif

import (
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/hcltext"
)

// Estimate applies a change to a copy of s. An evaluated spec has lost its expressions, so the suggested edit replaces
// the whole attribute, and the notes name the assumptions.
func Estimate(s *spec.Spec, c Change) (*Outcome, error) {
	out := &Outcome{Certainty: Estimated, Spec: new(*s)}
	if c.Mode != "" {
		return out, estimateMode(out, c)
	}
	if c.State != "" {
		return out, estimateState(out, c)
	}
	return out, estimateCount(out, c)
}

func estimateState(out *Outcome, c Change) error {
	at := slices.IndexFunc(out.Spec.Instances, func(in spec.Instance) bool { return in.Address == c.Address })
	if at < 0 {
		return fmt.Errorf("%s %w", c.Address, ErrNotFound)
	}
	if c.IsMetBy(out.Spec) {
		out.Notef("The applied spec says so already.")
		return nil
	}
	out.Spec.Instances = slices.Clone(out.Spec.Instances)
	out.Spec.Instances[at].State = c.State
	if c.Address.Module() != "" {
		out.Edits = []Edit{editOfStateBlock(c)}
		out.Notef("This is estimated from the applied spec. The line leaves the module's other guests as they are.")
		return nil
	}
	name, value := c.Attribute()
	if block := c.Address.Block(); block != c.Address {
		var states []string
		for _, in := range elementsOf(out.Spec, block) {
			if _, key := hcltext.KeyOf(in.Address); in.State != "" && in.State != spec.Running {
				states = append(states, key+" = "+hcltext.Quote(string(in.State)))
			}
		}
		if iterator, _ := hcltext.KeyOf(c.Address); len(states) > 0 {
			value = fmt.Sprintf(`lookup({ %s }, %s, "running")`, strings.Join(states, ", "), iterator)
		}
		out.Notef("%s makes several instances. The line keeps the others in the states that they have now.", block)
	}
	out.Edits = []Edit{editInBlock(out.Spec.Instances[at].Source, c.Address.Block(), name, value)}
	out.Notef("This is estimated from the applied spec, which holds values but no expressions. " +
		"If a state block names the instance, change that instead.")
	return nil
}

// editOfStateBlock sets the state of an instance without touching its module, which may be used more than once.
func editOfStateBlock(c Change) Edit {
	folder := "the spec's own folder"
	if tenant := c.Address.Tenant(); tenant != "" {
		folder = "the folder of the stack " + tenant
	}
	instruction := "In any file of " + folder + ", write this in place of any state block for that instance:"
	if c.State == spec.Running {
		instruction = "In " + folder + ", remove the state block for that instance. If there is none, write this:"
	}
	return Edit{Instruction: instruction, Text: StateBlock(c.Address, c.State)}
}

func estimateMode(out *Outcome, c Change) error {
	at := slices.IndexFunc(out.Spec.Hosts, func(h spec.Host) bool { return h.Address == c.Address })
	if at < 0 {
		return fmt.Errorf("%s %w", c.Address, ErrNotFound)
	}
	if c.IsMetBy(out.Spec) {
		out.Notef("The applied spec says so already.")
		return nil
	}
	out.Spec.Hosts = slices.Clone(out.Spec.Hosts)
	host := &out.Spec.Hosts[at]
	host.Mode = c.Mode
	name, value := c.Attribute()
	if block := c.Address.Block(); block != c.Address {
		value = modeExpression(out.Spec.Hosts, block)
		out.Notef("%s makes several hosts. The line keeps the others in the modes that they have now.", block)
	}
	out.Edits = []Edit{editInBlock(host.Source, c.Address.Block(), name, value)}
	switch origin := host.ModeAt; {
	case origin.File == host.Source.File:
	case origin.File != "":
		out.Notef("The mode now comes from a variable (%s), which the line would no longer heed. "+
			"You may prefer to change that variable.", origin.File)
		fallthrough
	default:
		host.ModeAt = host.Source
	}
	out.Notef("This is estimated from the applied spec, which holds values but no expressions. " +
		"If other blocks refer to this host's mode, `novaplan plan` will show more.")
	return nil
}

// modeExpression returns an expression that gives each host of a repeated block its mode.
func modeExpression(hosts []spec.Host, block spec.Address) string {
	var modes []string
	var iterator, key string
	for i := range hosts {
		if h := &hosts[i]; isIn(h.Address, block) && h.Mode != spec.ModeActive {
			iterator, key = hcltext.KeyOf(h.Address)
			modes = append(modes, key+" = "+hcltext.Quote(string(h.Mode)))
		}
	}
	if len(modes) == 0 {
		return `"active"`
	}
	return fmt.Sprintf(`lookup({ %s }, %s, "active")`, strings.Join(modes, ", "), iterator)
}

func editInBlock(at spec.Source, block spec.Address, name, value string) Edit {
	text := name + " = " + value
	if strings.HasSuffix(at.File, ".json") {
		if strings.HasSuffix(value, ")") {
			value = strconv.Quote("${" + value + "}")
		}
		text = strconv.Quote(name) + ": " + value
	}
	file := at.File
	if tenant := block.Tenant(); tenant != "" {
		file += " of the stack " + tenant
	}
	return Edit{
		File: at.File, Line: at.Line, Text: text,
		Instruction: fmt.Sprintf("In %s, in the block %s at line %d, write this in place of any %s that it has:",
			file, block.Local(), at.Line, name),
	}
}

func estimateCount(out *Outcome, c Change) error {
	elements := elementsOf(out.Spec, c.Address)
	if len(elements) == 0 {
		return fmt.Errorf("%s %w", c.Address, ErrNotFound)
	}
	if iterator, _ := hcltext.KeyOf(elements[0].Address); iterator == hcltext.EachKey {
		return fmt.Errorf("%s has for_each, not count: add or remove keys there", c.Address)
	}
	if len(elements) == c.Count {
		out.Notef("The applied spec says so already.")
		return nil
	}
	name, value := c.Attribute()
	out.Edits = []Edit{editInBlock(elements[0].Source, c.Address, name, value)}
	if reason := reasonUnknown(out.Spec, c, elements); reason != "" {
		out.Certainty, out.Spec = Unknown, nil
		out.Notef("The plan can't be known without the files: %s. Make the edit and run `novaplan plan`.", reason)
		return nil
	}
	resized := make([]spec.Instance, c.Count)
	for i := range resized {
		if i < len(elements) {
			resized[i] = *elements[i]
		} else {
			resized[i] = copyAt(elements[0], i)
		}
	}
	inBlock := func(in spec.Instance) bool { return isIn(in.Address, c.Address) }
	first := slices.IndexFunc(out.Spec.Instances, inBlock)
	out.Spec.Instances = slices.Insert(slices.DeleteFunc(slices.Clone(out.Spec.Instances), inBlock), first, resized...)
	out.Notef("This is estimated from the applied spec, which holds values but no expressions. If count comes from " +
		"a variable, the line replaces it here only; changing the variable may change other blocks too.")
	if c.Count > len(elements) {
		out.Notef("New instances are taken to be like %s. They may differ if the block uses count.index.",
			elements[0].Address)
	}
	return nil
}

// copyAt returns the element with the given index of a block whose first element is first.
func copyAt(first *spec.Instance, index int) spec.Instance {
	in := *first
	in.Address, in.Name = first.Address.Block().Index(index), strings.TrimSuffix(first.Name, "0")+strconv.Itoa(index)
	return in
}

// reasonUnknown returns why the instances of a block can't be derived for another count, or "".
func reasonUnknown(s *spec.Spec, c Change, elements []*spec.Instance) string {
	first, grows := elements[0], c.Count > len(elements)
	if first.Address == c.Address {
		return "the block has no count yet, and one changes its address and name"
	}
	for i, in := range elements {
		switch {
		case in.Address != c.Address.Index(i):
			return "only a part of the block was applied"
		case grows && !reflect.DeepEqual(withoutCiphertext(*in), withoutCiphertext(copyAt(first, i))):
			return "the block gives each instance values of its own, as with count.index"
		}
	}
	isFixed := func(n spec.NIC) bool { return len(n.FixedIPs()) > 0 || n.MAC != "" }
	if grows && (len(first.Attach) > 0 || slices.ContainsFunc(first.NICs, isFixed)) {
		return "each new instance needs volumes or addresses of its own"
	}
	// A reference to the whole block is recorded as one to each element, so it includes the last.
	affected := map[spec.Address]bool{}
	for _, in := range elements[min(c.Count, len(elements)-1):] {
		affected[in.Address] = true
	}
	for i := range s.Instances {
		in := &s.Instances[i]
		for _, a := range slices.Concat(in.SameHost, in.DifferentHost, in.DependsOn) {
			if affected[a] {
				return fmt.Sprintf("%s refers to %s, or to its whole block", in.Address, a)
			}
		}
	}
	return ""
}

// withoutCiphertext returns in with secrets that compare by content.
func withoutCiphertext(in spec.Instance) spec.Instance {
	in.UserData.Sealed, in.AdminPass.Sealed = nil, nil
	return in
}
