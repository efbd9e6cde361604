package sim

import (
	"fmt"
	"maps"
	"slices"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

const rootCache = "/domain/devices/disk[serial='root']/driver/@cache"

// SampleEdit returns an edit of a sort: "cache" is one that travels, "title" a live one, "usb" one that is tied to its
// host, and "slots" one that no patch can make.
func SampleEdit(sort string) (hypervisor.HandEdit, bool) {
	added := func(parent, name, xml string) hypervisor.HandEdit {
		return hypervisor.HandEdit{Path: parent + "/" + name, Found: xml, Patch: spec.XMLEdit{Add: parent, XML: xml}}
	}
	var e hypervisor.HandEdit
	switch sort {
	case "cache":
		e = hypervisor.HandEdit{Path: rootCache, Found: "unsafe", Patch: spec.XMLEdit{Set: rootCache, Value: "unsafe"}}
	case "title":
		e = added("/domain", "title", "<title>by hand</title>")
		e.Live = true
	case "usb":
		e = added("/domain/devices", "hostdev",
			"<hostdev mode='subsystem' type='usb'><source><address bus='1' device='2'/></source></hostdev>")
		e.Tied = true
	case "slots":
		e = hypervisor.HandEdit{Path: "/domain/maxMemory/@slots", Found: "32", Wanted: "16"}
	}
	return e, e.Path != ""
}

// editAll gives all guests of a host a SampleEdit, or switches their autostart on. There is no XML here, so an edit
// is only reported, kept and dropped.
func (w *World) editAll(hostName, sort string) error {
	e, ok := SampleEdit(sort)
	if !ok && sort != "autostart" {
		return fmt.Errorf("unknown sort of edit; the language is:\n%s", Usage)
	}
	w.transact(func(t *txn) {
		h := w.host(hostName)
		for _, uuid := range slices.Sorted(maps.Keys(h.domains)) {
			if d := h.domains[uuid]; !ok {
				d.Autostart = true
			} else if !e.Live || d.Power.Active() {
				d.Edits = append(slices.Clip(d.Edits), e)
			}
			t.logDomain(h, uuid)
		}
	})
	return nil
}

// handEdits returns the edits that a domain has now.
func (d *domain) handEdits() []hypervisor.HandEdit {
	if d.Def.Stamp.Adopted {
		return nil
	}
	if d.Power.Active() {
		return slices.Clone(d.Edits)
	}
	return d.savedEdits()
}

// savedEdits returns the edits of the persistent definition.
func (d *domain) savedEdits() (edits []hypervisor.HandEdit) {
	for _, e := range d.Edits {
		if !e.Live {
			edits = append(edits, e)
		}
	}
	return edits
}

// editsAfter returns the edits that a domain has once it is defined as def.
func (d *domain) editsAfter(def *hypervisor.Definition) []hypervisor.HandEdit {
	edits := def.EditsToKeep(d.Edits)
	for _, e := range d.Edits {
		if e.Live && !def.Covers(e) {
			e.Undone = e.Undone || def.DropEdits
			edits = append(edits, e)
		}
	}
	return edits
}
