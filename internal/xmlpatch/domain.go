package xmlpatch

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
)

// The limits of one domain's edits. They are kept in its stamp, which is small.
const (
	MaxEdits = 32
	MaxBytes = 4096 // of all paths, XML and values together
)

// The devices that novaplan keeps track of. An edit may add its own, and the driver marks those with an alias.
const (
	DiskPath      = "/domain/devices/disk"
	InterfacePath = "/domain/devices/interface"
)

// reserved lists the parts of a domain that no edit may touch, nor replace or remove through an ancestor.
// Conditions in a path are not considered, so the verdict is the same for every document.
var reserved = []struct {
	below, names, why string
}{
	{"/domain", "name uuid metadata/stamp metadata/probe", "novaplan recognises its guests by it"},
	{"/domain", "@type os/type", "it decides where the guest can run; see virt_type and hw_machine_type"},
	{"/domain", "memory maxMemory vcpu vcpus devices/memory", "hosts are filled by the sizes in flavors"},
	{DiskPath, "@type @device source backingStore driver/@type target/@dev alias encryption readonly shareable " +
		"transient", "the safety of the guest's data rests on it"},
	{InterfacePath, "@type mac source filterref alias", "nic blocks and security groups decide it"},
}

// numaPath is reserved too, because its cells set the guest's memory. The element cpu may be replaced all the same.
const numaPath = "/domain/cpu/numa"

// CheckLimits fails if a domain has too many edits, or too long ones.
func CheckLimits(edits []Edit) error {
	size := 0
	for _, e := range edits {
		size += len(e.Add) + len(e.Replace) + len(e.Remove) + len(e.Set) + len(e.XML) + len(e.Value)
	}
	switch {
	case len(edits) > MaxEdits:
		return fmt.Errorf("an instance can have %d edits", MaxEdits)
	case size > MaxBytes:
		return fmt.Errorf("the edits of an instance can have %d bytes together, and these have %d", MaxBytes, size)
	}
	return nil
}

// CheckForDomain fails if an edit is invalid, or would change a part of a domain that novaplan relies on.
func CheckForDomain(e Edit) error {
	p, err := e.parse()
	switch {
	case err != nil:
		return err
	case p.steps[0].name != "domain":
		return errors.New("a path begins with /domain")
	case strings.Contains(e.XML, "novaplan.dev/xmlns"):
		return errors.New("novaplan's own metadata can't be edited")
	}
	at := p.names()
	if p.attribute != "" {
		at += "/@" + p.attribute
	}
	if e.Add == "" {
		if err := checkUnreserved(at); err != nil {
			return err
		}
		at = path.Dir(at)
	}
	for _, n := range p.elements {
		if err := checkNewElement(at+"/"+n.qualified, n, e.Add != ""); err != nil {
			return err
		}
	}
	return nil
}

func checkNewElement(at string, n *Element, added bool) error {
	has := func(name string) bool { return len(step{name: name}.match(n)) > 0 }
	switch {
	case added && (at == DiskPath || at == InterfacePath) && has("alias"):
		return fmt.Errorf("an added %s can't have an alias: novaplan gives it one, to tell it from its own", n.Local)
	case added && at == InterfacePath && !has("mac"):
		return errors.New("an added interface needs <mac address='...'/>, or it would get another at every start")
	case added && (at == DiskPath || at == InterfacePath):
		return nil
	case at == path.Dir(numaPath) && has("numa"):
		return checkUnreserved(numaPath)
	}
	return checkUnreserved(at)
}

func checkUnreserved(at string) error {
	if isWithin(at, numaPath) {
		return fmt.Errorf("%s can't be edited: hosts are filled by the sizes in flavors", numaPath)
	}
	if rest, ok := strings.CutPrefix(at, "/domain/metadata/"); ok { // Any prefix may stand for our namespace.
		name, _, _ := strings.Cut(rest, "/")
		at = "/domain/metadata/" + name[strings.IndexByte(name, ':')+1:]
	}
	for _, r := range reserved {
		for name := range strings.FieldsSeq(r.names) {
			switch part := r.below + "/" + name; {
			case isWithin(at, part):
				return fmt.Errorf("%s can't be edited: %s", part, r.why)
			case isWithin(part, at):
				return fmt.Errorf("%s can't be edited as a whole, because it holds %s: %s", at, part, r.why)
			}
		}
	}
	return nil
}

// isWithin reports whether a path is outer or leads through it.
func isWithin(inner, outer string) bool { return strings.HasPrefix(inner+"/", outer+"/") }

// Written lists the children that some elements can have in a domain as novaplan writes it, before libvirt completes
// it. It returns nil for other elements.
func Written(element string) []string {
	return strings.Fields(map[string]string{
		"/domain": "name uuid metadata maxMemory memory vcpu sysinfo os features cpu clock on_poweroff on_reboot " +
			"on_crash devices qemu:commandline",
		"/domain/os":       "type firmware loader nvram bootmenu",
		"/domain/features": "acpi apic hyperv",
		"/domain/devices": "disk interface serial console channel input graphics video memballoon rng controller " +
			"watchdog panic",
		DiskPath: "driver source target iotune readonly serial boot alias",
	}[element])
}

// CheckReachable fails if the path of an edit can select nothing in a domain that novaplan writes, on any host, after
// the earlier edits.
func CheckReachable(e Edit, earlier []Edit) error {
	p, err := e.parse()
	if err != nil {
		return err
	}
	added := map[string]bool{}
	for _, before := range earlier {
		b, _ := before.parse() // An invalid one has no elements.
		for _, n := range b.elements {
			if b.Add != "" {
				added[b.names()+"/"+n.qualified] = true
			} else {
				added[path.Dir(b.names())+"/"+n.qualified] = true
			}
		}
	}
	parent := ""
	for _, s := range p.steps {
		if added[parent+"/"+s.name] {
			return nil
		}
		if known := Written(parent); len(known) > 0 && !slices.Contains(known, s.name) {
			return fmt.Errorf("%s %w: edits come before libvirt completes the domain, when %s has at most %s",
				s.upTo, ErrNoMatch, parent, strings.Join(known, ", "))
		}
		parent += "/" + s.name
	}
	return nil
}
