package domainxml

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/internal/lazy"
	"github.com/novaplan/novaplan/internal/xmlpatch"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// Edits returns the edits of a persistent definition on a host with that version of libvirt, in order of path.
func (d Dump) Edits(libvirt int) []hypervisor.HandEdit {
	if !d.isBuilt || len(d.baseline.Pending) > 0 {
		return d.baseline.Pending
	}
	o := outlineOf(d.root)
	wanted := d.baseline.Facts
	if wanted == nil {
		wanted = guessBaseline(o, findStamp(d.root).Attr("record"))
	}
	isRewritten := d.baseline.Facts != nil && (d.baseline.Libvirt == 0 || d.baseline.Libvirt != libvirt)
	edits := o.editsSince(wanted, func(at string) bool {
		return o.followsFile(at, wanted) || wanted[at] == "" && shapeOf(at) == "os/loader" ||
			isRewritten && !slices.Contains(d.baseline.Known, at) &&
				mayBeLibvirts(at, wanted[at] != "" && o.facts[at] != "")
	})
	for i, e := range edits { // A disk that isn't recorded freezes its guest, and a new definition must end that.
		if disk := o.nodes[e.Path]; disk != nil && disk.Is("disk") && disk.Attr("device") != "cdrom" {
			edits[i].Patch = spec.XMLEdit{}
		}
	}
	return edits
}

// LiveEdits returns the edits that only a running guest has. next is its persistent definition, and saved the edits
// of that.
func (d Dump) LiveEdits(next Dump, saved []hypervisor.HandEdit) (edits []hypervisor.HandEdit) {
	if d.baseline.Facts == nil || next.baseline.Facts == nil || d.root.Attr("id") == "" {
		return nil
	}
	o := liveOutlineOf(d.root)
	for _, e := range o.editsSince(d.allowedLive(o, next.baseline.Facts), nil) {
		isSaved := func(s hypervisor.HandEdit) bool { // A running device has more details than its definition.
			return s.Path == e.Path && (s.Found == e.Found || parentOf(e.Path) == devicesPath)
		}
		if !slices.ContainsFunc(saved, isSaved) {
			undone, wasUndone := d.baseline.Undone[e.Path]
			e.Live, e.Undone = true, wasUndone && undone == e.Found
			edits = append(edits, e)
		}
	}
	for _, e := range d.baseline.Lasting {
		if next.baseline.Facts[e.Path] != outlineOf(d.root).facts[e.Path] { // Otherwise it is wanted by now.
			e.Live, e.Undone = true, true
			edits = append(edits, e)
		}
	}
	return edits
}

// changesLive reports whether libvirt has a call that changes a fact of a running guest. The rest of its XML is full of
// what libvirt has chosen at the start, and isn't compared.
func changesLive(at string) bool {
	first, rest, _ := strings.Cut(shapeOf(at), "/")
	switch first {
	case "title", "description", "metadata", "currentMemory", "iothreads", "cputune", "numatune", "memtune",
		"blkiotune", "perf", "on_poweroff", "on_reboot", "on_crash":
		return true
	case "vcpu":
		return rest == "@current"
	case "devices":
		device, part, _ := strings.Cut(rest, "/")
		part, _, _ = strings.Cut(part, "/")
		return slices.Contains(liveDevices[device], part)
	}
	return false
}

// liveDevices lists the parts of devices that can change in a running guest. "" stands for plugging the device itself.
var liveDevices = map[string][]string{
	"disk": {"", "source", "iotune"}, "interface": {"", "link", "bandwidth", "filterref"}, "memballoon": {"stats"},
	"graphics": {"@passwd"}, "hostdev": {""}, "rng": {""}, "watchdog": {""}, "channel": {""}, "serial": {""},
	"input": {""}, "memory": {""}, "redirdev": {""}, "shmem": {""}, "vsock": {""}, "filesystem": {""}, "lease": {""},
}

func liveFacts(all facts) facts {
	live := make(facts, 32)
	for at, value := range all {
		if changesLive(at) {
			live[at] = value
		}
	}
	return live
}

func liveOutlineOf(root *xmlpatch.Element) outline {
	o := outlineOf(root)
	o.facts = liveFacts(o.facts)
	return o
}

// deviceOf returns the path of the device that a fact belongs to, or "".
func deviceOf(at string) string {
	for at != "" && parentOf(at) != devicesPath {
		at = parentOf(at)
	}
	return at
}

// followsFile reports whether a fact differs only because one of novaplan's disks has another file. The record says
// which files a guest should have, and a pivot rewrites the definition without us.
func (o outline) followsFile(at string, wanted facts) bool {
	disk := deviceOf(at)
	was, now := wanted[disk+"/source"], o.facts[disk+"/source"]
	switch strings.TrimPrefix(at, disk) {
	case "/source", "/@type", "/driver/@type":
		return disk != "" && was != now && was != "" && now != "" && (isOwnDisk(was) || isOwnDisk(now))
	}
	return false
}

// isOurs reports whether a running guest may have a fact from novaplan or libvirt although its baseline lacks it: a
// volume that it hasn't released after a failure, another file, or the limits that a libvirt network gives its ports.
func (o outline) isOurs(at string, wanted facts) bool {
	device := deviceOf(at)
	return o.followsFile(at, wanted) || wanted[device] == "" && isOwnDisk(o.facts[device+"/source"]) ||
		wanted[at] == "" && strings.HasPrefix(at, device+"/bandwidth") && wanted[device] != "" &&
			o.nodes[device+"/source"] != nil && o.nodes[device+"/source"].Attr("network") != ""
}

// differences returns the paths at which two sets of facts differ, sorted.
func differences(a, b facts) (paths []string) {
	for at, value := range a {
		if b[at] != value {
			paths = append(paths, at)
		}
	}
	for at := range b {
		if a[at] == "" {
			paths = append(paths, at)
		}
	}
	slices.Sort(paths)
	return paths
}

// editsSince returns the edits that lead from the wanted facts to the outline's. An element that is added, removed or
// has another text is one edit, with all that it holds. isNoEdit may be nil.
func (o outline) editsSince(wanted facts, isNoEdit func(at string) bool) (edits []hypervisor.HandEdit) {
	done := map[string]bool{}
	for _, at := range differences(wanted, o.facts) {
		done[at] = true
		isPassword := strings.HasSuffix(at, "/@passwd") // Some connections may not read it.
		if isBelow(at, done) || isNoEdit != nil && isNoEdit(at) || isPassword && o.facts[at] == "" {
			continue
		}
		e := hypervisor.HandEdit{Path: at, Found: o.describe(at, o.facts[at]), Wanted: describeFact(at, wanted[at])}
		e.Patch = o.patchFor(e, wanted)
		e.Tied = namesHost().MatchString(e.Path + " " + e.Found)
		edits = append(edits, e)
	}
	unpatchDependents(edits)
	return edits
}

// namesHost matches the edits that may not work on another host.
var namesHost = lazy.Regexp(`source|path|file|cpuset|nodeset|listen|hugepages|emulator\b|seclabel|qemu:|` +
	`/domain/(cpu\b|os/(loader|kernel|initrd))|<target dev`)

func isBelow(at string, paths map[string]bool) bool {
	for at = parentOf(at); at != ""; at = parentOf(at) {
		if paths[at] {
			return true
		}
	}
	return false
}

func (o outline) describe(at, fact string) string {
	if fact == "" || isAttribute(at) {
		return describeFact(at, fact)
	}
	return o.nodes[at].xml("")
}

// describeFact returns an attribute's value, or an element as far as its own fact tells.
func describeFact(at, fact string) string {
	text, isThere := strings.CutPrefix(fact, "=")
	name, _, _ := strings.Cut(strings.TrimPrefix(at[len(parentOf(at)):], "/"), "[")
	switch {
	case !isThere || isAttribute(at) || strings.HasPrefix(text, "<"+name):
		return text
	case text == "":
		return "<" + name + ">"
	}
	return "<" + name + ">" + escape(text) + "</" + name + ">"
}

// addedByLibvirt matches the devices that a patch can't select, since they come after it.
var addedByLibvirt = lazy.Regexp(`^/domain/devices/(emulator|controller\[@type='(virtio-serial|sata|ide)'\])$`)

// patchFor returns the patch that makes an edit in the XML of Encode, or the zero value if none may.
func (o outline) patchFor(e hypervisor.HandEdit, wanted facts) spec.XMLEdit {
	var p xmlpatch.Edit
	switch device := deviceOf(e.Path); {
	case addedByLibvirt().MatchString(device) && o.facts[device] != "":
		p = xmlpatch.Edit{Add: devicesPath, XML: o.nodes[device].xml("")}
	case e.Found == "":
		p = xmlpatch.Edit{Remove: unambiguous(e.Path, wanted)}
	case isAttribute(e.Path):
		p = xmlpatch.Edit{Set: unambiguous(e.Path, wanted), Value: e.Found}
	case e.Wanted == "":
		p = xmlpatch.Edit{Add: unambiguous(parentOf(e.Path), wanted), XML: e.Found}
	default:
		p = xmlpatch.Edit{Replace: unambiguous(e.Path, wanted), XML: e.Found}
	}
	// A disk of ours that seems new has another serial number. Its file may be in the trash by the next definition.
	if xmlpatch.CheckForDomain(p) != nil || isOwnDisk(o.facts[e.Path+"/source"]) {
		return spec.XMLEdit{}
	}
	return spec.XMLEdit(p)
}

// unambiguous returns a path with a position at each step that would otherwise select several elements.
func unambiguous(at string, wanted facts) string {
	parent := parentOf(at)
	if parent == "" {
		return at
	}
	step := at[len(parent):]
	if wanted[at+"[2]"] != "" {
		step += "[1]"
	}
	return unambiguous(parent, wanted) + step
}

// unpatchDependents takes the patch from edits that would do harm without another one that has none: a display must
// not lose its password and stay open, and a guest's balloon must not stay at a former size.
func unpatchDependents(edits []hypervisor.HandEdit) {
	var hasPassword, hasSize bool
	for _, e := range edits {
		hasPassword = hasPassword || strings.Contains(e.Found, hiddenValue)
		hasSize = hasSize || e.Path == "/domain/memory"
	}
	for i, e := range edits {
		if hasPassword && strings.HasPrefix(e.Path, devicesPath+"/graphics") ||
			hasSize && e.Path == "/domain/currentMemory" {
			edits[i].Patch = spec.XMLEdit{}
		}
	}
}

// Redo returns a persistent definition, as libvirt has printed it, with the edits that an earlier one had. It leaves
// out those of a device that is gone.
func Redo(text string, edits []hypervisor.HandEdit) (string, error) {
	// libvirt adds this watchdog again, with the action that all of them must share.
	const usualWatchdog = devicesPath + "/watchdog[@model='itco'][@action='reset']"
	if bare, err := xmlpatch.Apply(text, xmlpatch.Edit{Remove: usualWatchdog}); err == nil {
		text = bare
	}
	isRemoval := func(e hypervisor.HandEdit) bool { return e.Found == "" }
	ordered := slices.DeleteFunc(slices.Clone(edits), isRemoval)
	for _, e := range slices.Backward(edits) { // A removal renumbers the later siblings.
		if isRemoval(e) {
			ordered = append(ordered, e)
		}
	}
	for _, e := range ordered {
		root, err := parseDomain(text)
		if err != nil {
			return "", err
		}
		if change := outlineOf(root).changeFor(e.Path, e.Found); change != (xmlpatch.Edit{}) {
			if text, err = xmlpatch.Apply(text, change); err != nil {
				return "", fmt.Errorf("%s: %w", e.Path, err)
			}
		}
	}
	return text, nil
}

// changeFor returns the change that puts a value or an element at a path, or removes what is there if found is "".
func (o outline) changeFor(at, found string) xmlpatch.Edit {
	parent := parentOf(at)
	step := at[len(parent):]
	switch isPlain := !strings.Contains(parent[len(parentOf(parent)):], "["); {
	case found == "" && o.facts[at] == "":
	case found == "" && isAttribute(at):
		return xmlpatch.Edit{Remove: o.selector(parent) + step}
	case found == "":
		return xmlpatch.Edit{Remove: o.selector(at)}
	case o.nodes[at] != nil:
		return xmlpatch.Edit{Replace: o.selector(at), XML: found}
	case o.nodes[parent] != nil && isAttribute(at):
		return xmlpatch.Edit{Set: o.selector(parent) + step, Value: found}
	case o.nodes[parent] != nil:
		return xmlpatch.Edit{Add: o.selector(parent), XML: found}
	case isPlain && parent != "" && !isAttribute(at): // The parent held limits, which have been lifted.
		name := parent[len(parentOf(parent))+1:]
		return o.changeFor(parent, "<"+name+">"+found+"</"+name+">")
	}
	return xmlpatch.Edit{}
}

// without returns the facts without the elements and attributes that isEdit selects, and all that those hold.
func (f facts) without(isEdit func(at string) bool) facts {
	gone := map[string]bool{}
	for at := range f {
		if isEdit(at) {
			gone[at] = true
		}
	}
	if len(gone) == 0 {
		return f
	}
	rest := maps.Clone(f)
	maps.DeleteFunc(rest, func(at, _ string) bool { return gone[at] || isBelow(at, gone) })
	return rest
}
