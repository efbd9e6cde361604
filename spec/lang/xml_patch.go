package lang

import (
	"slices"
	"strings"

	"github.com/novaplan/novaplan/internal/xmlpatch"
	"github.com/novaplan/novaplan/spec"
)

var xmlPatchTable = newBodyTable("xml_patch block",
	textField("add", func(e *spec.XMLEdit) *string { return &e.Add }).
		withDoc("path of an element that gets the elements of `xml` as its last children"),
	textField("replace", func(e *spec.XMLEdit) *string { return &e.Replace }).
		withDoc("path of an element whose place the element of `xml` takes"),
	textField("remove", func(e *spec.XMLEdit) *string { return &e.Remove }).
		withDoc("path of an element or attribute to remove"),
	textField("set", func(e *spec.XMLEdit) *string { return &e.Set }).
		withDoc("path of an attribute, or of an element with text, that gets `value`"),
	newField("xml", "string", func(a *arg, e *spec.XMLEdit) {
		text, _ := a.text()
		e.XML = strings.TrimSpace(text)
	}).withDoc("for `add` and `replace`"),
	textField("value", func(e *spec.XMLEdit) *string { return &e.Value }).withDoc("for `set`"),
)

func editsOf(i *spec.Instance) (edits []xmlpatch.Edit) {
	for _, e := range i.XMLPatch {
		edits = append(edits, xmlpatch.Edit(e))
	}
	return edits
}

func addXMLEdit(a *arg, i *spec.Instance, _ string, e spec.XMLEdit) {
	if a.ev.tenant != "" {
		a.ev.errorOnce(a.rng, "Block of the host stack", "Only the host stack, \""+a.ev.catalog.spec.Stack+
			"\", can use xml_patch: it can give a guest any file or device of its host.")
		return
	}
	err := xmlpatch.CheckLimits(append(editsOf(i), xmlpatch.Edit(e)))
	if err == nil {
		err = xmlpatch.CheckForDomain(xmlpatch.Edit(e))
	}
	if err == nil {
		i.XMLPatch = append(i.XMLPatch, e)
	} else if !a.broken {
		a.ev.errorOnce(a.rng, "Invalid xml_patch", err.Error()+".")
	}
}

// checkXMLPatch reports paths that can't match, and warns of devices that wouldn't follow the guest.
func (c *checker) checkXMLPatch(i *spec.Instance) {
	edits := editsOf(i)
	for n, e := range edits {
		at := c.blockRange("xml_patch", n)
		if i.Adopt == nil { // Only its host knows what an adopted guest has.
			if err := xmlpatch.CheckReachable(e, edits[:n]); err != nil {
				c.ev.errorOnce(at, "Invalid xml_patch", err.Error()+".")
			}
		}
		if i.Adopt == nil && e.DropsCPU() {
			c.ev.warnOnce(at, "The patch replaces the whole CPU", "Placement doesn't know which hosts have this CPU, and "+
				"a guest from an earlier version of novaplan also loses the layout of its sockets. Write the extra specs "+
				`"hw:cpu_mode", "hw:cpu_model" and "hw:cpu_model_extra_flags" in its flavor instead.`)
		}
		additions, _ := e.Additions() // addXMLEdit has checked it.
		for _, a := range additions {
			if a.Path == "/domain/devices/tpm" && i.State == spec.Shelved {
				c.fail("state", "Invalid value for state", "Shelving would lose what is in the guest's TPM. "+
					"Stop it instead, or remove the TPM first.")
			}
		}
		for _, tie := range e.Ties() {
			if i.Host == "" && !slices.Contains(i.MovesDespite(), tie.Subject) && i.Adopt == nil {
				c.ev.warnOnce(at, "Device stays with its host", "novaplan doesn't copy, move or back up "+tie.What+
					". Pin the instance with host. If every host has the same, list \""+tie.Subject+
					"\" in ignore_obstacles, so that the guest can move.")
			}
		}
	}
}
