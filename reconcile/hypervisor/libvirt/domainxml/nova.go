package domainxml

import (
	"path"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/internal/lazy"
	"github.com/novaplan/novaplan/internal/xmlpatch"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// NovaNamespace begins the namespaces of all versions of OpenStack Nova's metadata.
const NovaNamespace = "http://openstack.org/xmlns/libvirt/nova/"

// NovaMark returns Nova's child of a domain's <metadata>, or nil.
func NovaMark(root *xmlpatch.Element) *xmlpatch.Element {
	marks := root.Child("metadata").Children()
	if i := slices.IndexFunc(marks, isNovaMark); i >= 0 {
		return marks[i]
	}
	return nil
}

func isNovaMark(e *xmlpatch.Element) bool { return strings.HasPrefix(e.Space, NovaNamespace) }

// IsNovas reports whether a domain has the name or the metadata that Nova gives.
func IsNovas(root *xmlpatch.Element) bool {
	return NovaMark(root) != nil || hypervisor.IsNovaName(root.Child("name").Text())
}

// isNovas is IsNovas for a decoded domain.
func (d *decodedDomain) isNovas() bool {
	for _, mark := range d.Metadata.Others {
		if strings.HasPrefix(mark.XMLName.Space, NovaNamespace) {
			return true
		}
	}
	return hypervisor.IsNovaName(d.Name)
}

// neutronBridge matches the bridges that Neutron makes: that of Open vSwitch, one for a port, and one for a network.
var neutronBridge = lazy.Regexp(`^(br-int|(qbr|brq)[0-9a-f]{8}-[0-9a-f]{2})$`)

func isNeutronSource(kind, bridge string) bool {
	return kind == "ethernet" || kind == "bridge" && neutronBridge().MatchString(bridge)
}

// IsNeutronPort reports whether an interface of one of Nova's domains has a network only where Neutron has wired it.
func IsNeutronPort(iface *xmlpatch.Element) bool {
	return isNeutronSource(iface.Attr("type"), iface.Child("source").Attr("bridge"))
}

// LeaveNova rewrites what ties one of Nova's domains to its host, and returns other domains as they are. The guest sees
// no difference, so a live migration accepts the result. name is the one that the domain is going to have.
//
// Nova's metadata goes, displays listen on loopback, and serial ports become ptys whose log is with libvirt's. The
// interfaces that nics name are plugged in as those say.
func LeaveNova(text, name, uuid string, nics []hypervisor.NIC) (string, error) {
	root, err := parseDomain(text)
	if err != nil || !IsNovas(root) {
		return text, err
	}
	edits, err := replugPorts(root, uuid, nics)
	for _, mark := range root.Child("metadata").Children() {
		if isNovaMark(mark) {
			edits = append(edits, mark.Replace(""))
		}
	}
	for _, e := range root.Child("devices").Children() {
		switch e.Local {
		case "graphics":
			edits = append(edits, listenOnLoopback(e)...)
		case "serial", "console":
			edits = append(edits, untieSerial(e, name)...)
		}
	}
	return root.Document(edits...), err
}

// replugPorts connects the interfaces that nics name. They lose the names of their taps, by which Neutron and Open
// vSwitch would take hold of them. Models and MTUs stay, because the guest sees them; see FitMTUs.
func replugPorts(root *xmlpatch.Element, uuid string, nics []hypervisor.NIC) (edits []xmlpatch.Splice, _ error) {
	byMAC := interfacesByMAC(root)
	for _, nic := range nics {
		have := byMAC[strings.ToLower(nic.MAC)]
		if have == nil {
			continue
		}
		delete(byMAC, strings.ToLower(nic.MAC))
		nic.Model, nic.MTU = "", 0
		wanted, err := NICXML(nic, hypervisor.Definition{UUID: uuid})
		if err != nil {
			return nil, err
		}
		want, err := xmlpatch.Parse(wanted)
		if err != nil {
			return nil, err
		}
		edits = append(edits, amendNIC(have, want, nic, FilterName(uuid, nic.MAC))...)
		for _, e := range slices.Concat(have.All("target"), have.All("script")) {
			edits = append(edits, e.Replace(""))
		}
	}
	return edits, nil
}

// withPortsReplugged is the part of LeaveNova for a domain that stays on its host, where nothing wires a new tap.
func withPortsReplugged(text string, def hypervisor.Definition) (string, error) {
	root, err := parseDomain(text)
	if err != nil || !IsNovas(root) {
		return text, err
	}
	edits, err := replugPorts(root, def.UUID, def.NICs)
	return root.Document(edits...), err
}

// listenOnLoopback also closes a display on all addresses: Nova sets no password, and relies on its proxy.
func listenOnLoopback(graphics *xmlpatch.Element) []xmlpatch.Splice {
	edits := []xmlpatch.Splice{graphics.UpdateAttr("listen", loopback)}
	for _, listen := range graphics.All("listen") {
		if listen.Attr("type") == "address" {
			edits = append(edits, listen.UpdateAttr("address", loopback))
		}
	}
	return edits
}

// untieSerial moves a port's console.log, and closes the TCP port that Nova's serial proxy connects to.
func untieSerial(port *xmlpatch.Element, name string) (edits []xmlpatch.Splice) {
	const novaLog = "console.log"
	if log := port.Child("log"); path.Base(log.Attr("file")) == novaLog {
		edits = append(edits, log.UpdateAttr("file", SerialLog(name)))
	}
	switch source := port.Child("source"); {
	case port.Attr("type") == "file" && path.Base(source.Attr("path")) == novaLog:
		edits = append(edits, source.UpdateAttr("path", SerialLog(name)))
	case port.Attr("type") == "tcp" && source.Attr("mode") == "bind":
		edits = append(edits, port.UpdateAttr("type", "pty"))
		for _, e := range slices.Concat(port.All("source"), port.All("protocol")) {
			edits = append(edits, e.Replace(""))
		}
	}
	return edits
}

// Rename gives a domain's persistent definition another name. It keeps its UEFI variables, whose path libvirt may
// derive from the name. It loses a topology that only spells out the default, which would fix the number of its vCPUs.
func Rename(text, name string) (string, error) {
	root, err := parseDomain(text)
	if err != nil || !root.Child("name").HasEndTag() || root.Child("name").Text() == name {
		return text, err
	}
	was, err := Decode(text)
	edits := []xmlpatch.Splice{root.Child("name").SetText(name)}
	if os := root.Child("os"); was.NVRAM != "" && !os.Has("nvram") {
		edits = append(edits, os.Append("<nvram>"+escape(was.NVRAM)+"</nvram>"))
	} else if nvram := os.Child("nvram"); was.NVRAM != "" && nvram.Text() == "" && !nvram.Has("source") {
		edits = append(edits, nvram.SetText(was.NVRAM))
	}
	topology := root.Child("cpu", "topology")
	if topology != nil && !slices.ContainsFunc(topology.Attrs, func(a xmlpatch.Attribute) bool {
		return a.Local != "sockets" && a.Value != "1"
	}) {
		edits = append(edits, topology.Replace(""))
	}
	return root.Document(edits...), err
}

// FindSerialLog returns the file on the host that gets the output of a domain's first serial port, or "".
func FindSerialLog(text string) string {
	root, err := parseDomain(text)
	if err != nil {
		return ""
	}
	port := root.Child("devices", "serial")
	if port.Attr("type") == "file" && !port.Has("log") {
		return port.Child("source").Attr("path")
	}
	return port.Child("log").Attr("file")
}
