package foundxml

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/novaplan/novaplan/internal/xmlpatch"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/domainxml"
)

func (t *ties) checkDevice(e *xmlpatch.Element) {
	if what := xmlpatch.HostResource(e); what != "" {
		t.tie("it uses " + what + " of its host")
		return
	}
	switch e.Local {
	case "emulator":
		t.need(NeedEmulator, e.Text())
	case "disk":
		t.checkDiskServer(e)
	case "interface":
		t.checkInterface(e)
	case "graphics":
		t.checkDisplay(e)
	case "serial", "parallel", "console", "channel", "redirdev", "smartcard":
		t.checkPort(e.Local, e)
	case "rng":
		backend := e.Child("backend")
		if source := backend.Text(); backend.Attr("model") == "egd" {
			t.checkPort("rng", backend)
		} else if !slices.Contains([]string{"", "/dev/random", "/dev/urandom", "/dev/hwrng"}, source) {
			t.checkPaths(e)
		}
	case "audio":
		if kind := e.Attr("type"); !slices.Contains([]string{"none", "spice", "dbus"}, kind) {
			t.tie("it uses the sound system (" + kind + ") of its host")
		}
	case "vsock":
		if cid := e.Child("cid"); cid.Attr("auto") != "yes" && cid.Attr("address") != "" {
			t.claim("the vsock address " + cid.Attr("address"))
		}
	case "tpm": // See also checkTPM.
		t.need(NeedSecret, secretOfTPM(e))
	default:
		t.checkListed(e, portableDevices)
	}
}

// TPMSecret returns the UUID of the secret that encrypts the TPM in a domain's XML, or "".
func TPMSecret(text string) string {
	root, _ := parse(text)
	return secretOfTPM(root.Child("devices", "tpm"))
}

func secretOfTPM(tpm *xmlpatch.Element) string {
	return tpm.Child("backend", "encryption").Attr("secret")
}

// checkDiskServer looks at how a disk reaches its server, if it has one.
func (t *ties) checkDiskServer(disk *xmlpatch.Element) {
	target := disk.Child("target").Attr("dev")
	walkSettings(disk, func(e *xmlpatch.Element) {
		switch e.Local {
		case "auth":
			secret := e.Child("secret")
			t.need(NeedSecret, cmp.Or(secret.Attr("uuid"), secret.Attr("type")+" "+secret.Attr("usage")))
		case "host":
			if e.Attr("socket") != "" || isLoopback(e.Attr("name")) {
				t.add(target+" is served by its own host, at "+cmp.Or(e.Attr("socket"), e.Attr("name")),
					"give it an address that all hosts reach with `virsh edit`", hypervisor.CanMove)
			}
		case "identity":
			t.need(NeedFile, e.Attr("keyfile"))
		}
	})
}

func (t *ties) checkInterface(e *xmlpatch.Element) {
	portable := []string{"network", "bridge", "direct", "user", "mcast", "null"}
	if t.nova { // Package portability sees to it that such a tap has a network to go to.
		portable = append(portable, "ethernet")
	}
	if kind := e.Attr("type"); !slices.Contains(portable, kind) {
		t.tie("it has an interface of type " + kind + ", which its host sets up")
	}
	t.checkPaths(e.Child("script"))
	t.need(NeedFile, e.Child("rom").Attr("file"))
	if filter := e.Child("filterref").Attr("filter"); !strings.HasPrefix(filter, domainxml.Prefix+"-") {
		t.need(NeedFilter, filter)
	}
	dev := e.Child("target").Attr("dev")
	if dev != "" && !strings.HasPrefix(dev, "vnet") && !strings.HasPrefix(dev, "macvtap") {
		t.claim("the network device " + dev)
	}
}

func (t *ties) checkDisplay(e *xmlpatch.Element) {
	kind := e.Attr("type")
	if kind != "vnc" && kind != "spice" || e.Child("gl").Attr("enable") == "yes" {
		t.tie("its display (" + kind + ") uses the screen or the GPU of its host")
		return
	}
	t.need(NeedDisplay, kind)
	addresses := []string{e.Attr("listen")}
	for _, listen := range e.All("listen") {
		t.needFolderOf(listen.Attr("socket"))
		if listen.Attr("type") == "network" { // libvirt shows the address that the network has on this host.
			t.need(NeedNetwork, listen.Attr("network"))
			addresses = nil
			break
		}
		addresses = append(addresses, listen.Attr("address"))
	}
	for _, address := range addresses {
		if !isOnEveryHost(address) {
			t.add("its "+strings.ToUpper(kind)+" display listens on "+address+", an address of its host",
				"let it listen on 127.0.0.1 or 0.0.0.0 with `virsh edit`", hypervisor.CanMove)
		}
	}
	for _, name := range []string{"port", "tlsPort"} {
		if port := "port " + strconv.Itoa(number(e, name)); number(e, name) > 0 && e.Attr("autoport") == "yes" {
			t.holds = append(t.holds, port)
		} else if number(e, name) > 0 {
			t.claim(port)
		}
	}
}

// checkPort looks at the host's end of a character device.
func (t *ties) checkPort(device string, e *xmlpatch.Element) {
	t.needFolderOf(e.Child("log").Attr("file"))
	source := e.Child("source")
	switch kind := e.Attr("type"); kind {
	case "", "pty", "null", "vc", "stdio", "spicevmc", "spiceport", "qemu-vdagent", "dbus":
		if e.Has("database") || e.Attr("mode") == "host" {
			t.tie("it uses a smartcard of its host")
		}
	case "file":
		t.needFolderOf(source.Attr("path"))
	case "unix":
		if source.Attr("mode") == "connect" {
			t.tie("its " + device + " connects to the socket " + source.Attr("path") + " of its host")
		} else {
			t.needFolderOf(source.Attr("path"))
		}
	case "tcp", "udp":
		for _, end := range e.All("source") {
			host, binds := end.Attr("host"), end.Attr("mode") == "bind"
			switch {
			case binds && !isOnEveryHost(host):
				t.add("its "+device+" listens on "+host+", an address of its host",
					"let it listen on 127.0.0.1 or 0.0.0.0 with `virsh edit`", hypervisor.CanMove)
			case binds:
				t.claim("port " + end.Attr("service"))
			case kind == "tcp" && isOnEveryHost(host):
				t.tie("its " + device + " connects to port " + end.Attr("service") + " of its host")
			}
		}
	default:
		t.tie("its " + device + " uses the " + kind + " " + source.Attr("path") + " of its host")
	}
}
