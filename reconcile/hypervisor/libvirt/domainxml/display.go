package domainxml

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/novaplan/novaplan/internal/xmlpatch"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

const loopback = "127.0.0.1"

// loopbackGraphics returns a display server as XML patches find it. MoveDisplaysToSockets follows those.
func loopbackGraphics(kind string) graphics {
	return graphics{Type: kind, AutoPort: "yes", Listen: graphicsListen{Type: "address", Address: loopback}}
}

// Display says where a display server listens. The zero value means nowhere.
type Display struct {
	Port   int
	Socket string
}

// FindDisplay returns the server for a protocol in the XML of a running domain.
func FindDisplay(text string, protocol hypervisor.DisplayProtocol) (Display, error) {
	root, err := parseDomain(text)
	if err != nil || root.Attr("id") == "" {
		return Display{}, err
	}
	for _, g := range root.Child("devices").All("graphics") {
		if strings.EqualFold(g.Attr("type"), string(protocol)) {
			port, _ := strconv.Atoi(g.Attr("port")) // A server on a socket has none.
			return Display{Port: max(port, 0), Socket: cmp.Or(g.Child("listen").Attr("socket"), g.Attr("socket"))}, nil
		}
	}
	return Display{}, nil
}

// MoveDisplaysToSockets makes the servers of loopbackGraphics listen on unix sockets instead, which libvirt creates in
// the domain's private folder. It leaves a server whose address, ports or TLS an XML patch has chosen.
func MoveDisplaysToSockets(text string) (string, error) {
	root, err := parseDomain(text)
	if err != nil {
		return "", err
	}
	var edits []xmlpatch.Splice
	for _, g := range root.Child("devices").All("graphics") {
		if isOnLoopback(g) {
			edits = append(edits,
				g.ReplaceAttrs([]string{"type", "port", "tlsPort", "autoport", "listen"}, "type", g.Attr("type")),
				g.Child("listen").Replace(`<listen type="socket"/>`))
		}
	}
	return root.Document(edits...), nil
}

// isOnLoopback reports whether a display server listens as loopbackGraphics has left it.
func isOnLoopback(g *xmlpatch.Element) bool {
	listens := g.All("listen")
	return len(listens) == 1 && listens[0].Attr("address") == loopback && g.Attr("autoport") == "yes" &&
		!g.Has("channel") && g.Attr("websocket") == "" && g.Attr("defaultMode") == ""
}

// HasDisplayPort reports whether novaplan has built the domain with a display that MoveDisplaysToSockets would move.
func (d Dump) HasDisplayPort() bool {
	return d.isBuilt && slices.ContainsFunc(d.root.Child("devices").All("graphics"), isOnLoopback)
}

// Displays returns the XML of the domain's display servers.
func (d Dump) Displays() (all []string) {
	for _, g := range d.root.Child("devices").All("graphics") {
		all = append(all, g.XML())
	}
	return all
}

// Baseline returns the baseline in the domain's metadata. Its Facts are nil if there is none.
func (d Dump) Baseline() Baseline { return d.baseline }

// ConnectorChannel is the name of the channel in ConnectorXML.
const ConnectorChannel = "display"

// ConnectorXML returns the XML of a temporary domain that never runs, and whose channel names a display's socket. The
// socket keeps its owner and labels, and the domain starts even if those keep its QEMU out. It is marked as a probe.
func ConnectorXML(name, socket, arch string, securityModels []string) string {
	var labels string
	for _, model := range securityModels { // libvirt refuses a model that the host lacks.
		if model == "dac" || model == "selinux" {
			labels += `<seclabel model="` + model + `" relabel="no"/>`
		}
	}
	return `<domain type="qemu"><name>` + escape(name) + `</name>` +
		`<metadata><` + Prefix + `:probe xmlns:` + Prefix + `="` + Namespace + `"/></metadata>` +
		`<memory unit="MiB">4</memory><vcpu>1</vcpu><os><type>hvm</type></os>` + probeCPU(arch) + `<devices>` +
		`<controller type="usb" model="none"/><memballoon model="none"/>` +
		`<channel type="unix"><source mode="connect" path="` + escape(socket) + `">` +
		`<reconnect enabled="yes" timeout="3600"/>` + labels + `</source>` +
		`<target type="virtio" name="` + ConnectorChannel + `"/></channel></devices></domain>`
}
