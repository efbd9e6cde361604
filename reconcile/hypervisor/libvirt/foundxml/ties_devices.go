package foundxml

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/domainxml"
)

func (t *ties) checkDevice(e element) {
	if what := hostsOwn(e); what != "" {
		t.tie("it uses " + what + " of its host")
		return
	}
	switch e.XMLName.Local {
	case "emulator":
		t.need(NeedEmulator, e.text())
	case "disk":
		t.checkDiskServer(e)
	case "interface":
		t.checkInterface(e)
	case "graphics":
		t.checkDisplay(e)
	case "serial", "parallel", "console", "channel", "redirdev", "smartcard":
		t.checkPort(e.XMLName.Local, e)
	case "rng":
		backend := e.child("backend")
		if source := backend.text(); backend.attr("model") == "egd" {
			t.checkPort("rng", backend)
		} else if !slices.Contains([]string{"", "/dev/random", "/dev/urandom", "/dev/hwrng"}, source) {
			t.checkPaths(e)
		}
	case "audio":
		if kind := e.attr("type"); !slices.Contains([]string{"none", "spice", "dbus"}, kind) {
			t.tie("it uses the sound system (" + kind + ") of its host")
		}
	case "vsock":
		if cid := e.child("cid"); cid.attr("auto") != "yes" && cid.attr("address") != "" {
			t.claim("the vsock address " + cid.attr("address"))
		}
	case "tpm": // See checkTPM.
	default:
		t.checkListed(e, portableDevices)
	}
}

// checkDiskServer looks at how a disk reaches its server, if it has one.
func (t *ties) checkDiskServer(disk element) {
	target := disk.child("target").attr("dev")
	disk.walk(func(e element) {
		switch e.XMLName.Local {
		case "auth":
			secret := e.child("secret")
			t.need(NeedSecret, cmp.Or(secret.attr("uuid"), secret.attr("type")+" "+secret.attr("usage")))
		case "host":
			if e.attr("socket") != "" || isLoopback(e.attr("name")) {
				t.add(target+" is served by its own host, at "+cmp.Or(e.attr("socket"), e.attr("name")),
					"give it an address that all hosts reach with `virsh edit`", hypervisor.CanMove)
			}
		case "identity":
			t.need(NeedFile, e.attr("keyfile"))
		}
	})
}

func (t *ties) checkInterface(e element) {
	portable := []string{"network", "bridge", "direct", "user", "mcast", "null"}
	if kind := e.attr("type"); !slices.Contains(portable, kind) {
		t.tie("it has an interface of type " + kind + ", which its host sets up")
	}
	t.checkPaths(e.child("script"))
	t.need(NeedFile, e.child("rom").attr("file"))
	if filter := e.child("filterref").attr("filter"); !strings.HasPrefix(filter, domainxml.Prefix+"-") {
		t.need(NeedFilter, filter)
	}
	dev := e.child("target").attr("dev")
	if dev != "" && !strings.HasPrefix(dev, "vnet") && !strings.HasPrefix(dev, "macvtap") {
		t.claim("the network device " + dev)
	}
}

func (t *ties) checkDisplay(e element) {
	kind := e.attr("type")
	if kind != "vnc" && kind != "spice" || e.child("gl").attr("enable") == "yes" {
		t.tie("its display (" + kind + ") uses the screen or the GPU of its host")
		return
	}
	t.need(NeedDisplay, kind)
	addresses := []string{e.attr("listen")}
	for _, listen := range e.all("listen") {
		t.needFolderOf(listen.attr("socket"))
		if listen.attr("type") == "network" { // libvirt shows the address that the network has on this host.
			t.need(NeedNetwork, listen.attr("network"))
			addresses = nil
			break
		}
		addresses = append(addresses, listen.attr("address"))
	}
	for _, address := range addresses {
		if !isOnEveryHost(address) {
			t.add("its "+strings.ToUpper(kind)+" display listens on "+address+", an address of its host",
				"let it listen on 127.0.0.1 or 0.0.0.0 with `virsh edit`", hypervisor.CanMove)
		}
	}
	for _, name := range []string{"port", "tlsPort"} {
		if port := "port " + strconv.Itoa(e.number(name)); e.number(name) > 0 && e.attr("autoport") == "yes" {
			t.holds = append(t.holds, port)
		} else if e.number(name) > 0 {
			t.claim(port)
		}
	}
}

// checkPort looks at the host's end of a character device.
func (t *ties) checkPort(device string, e element) {
	t.needFolderOf(e.child("log").attr("file"))
	source := e.child("source")
	switch kind := e.attr("type"); kind {
	case "", "pty", "null", "vc", "stdio", "spicevmc", "spiceport", "qemu-vdagent", "dbus":
		if e.has("database") || e.attr("mode") == "host" {
			t.tie("it uses a smartcard of its host")
		}
	case "file":
		t.needFolderOf(source.attr("path"))
	case "unix":
		if source.attr("mode") == "connect" {
			t.tie("its " + device + " connects to the socket " + source.attr("path") + " of its host")
		} else {
			t.needFolderOf(source.attr("path"))
		}
	case "tcp", "udp":
		for _, end := range e.all("source") {
			host, binds := end.attr("host"), end.attr("mode") == "bind"
			switch {
			case binds && !isOnEveryHost(host):
				t.add("its "+device+" listens on "+host+", an address of its host",
					"let it listen on 127.0.0.1 or 0.0.0.0 with `virsh edit`", hypervisor.CanMove)
			case binds:
				t.claim("port " + end.attr("service"))
			case kind == "tcp" && isOnEveryHost(host):
				t.tie("its " + device + " connects to port " + end.attr("service") + " of its host")
			}
		}
	default:
		t.tie("its " + device + " uses the " + kind + " " + source.attr("path") + " of its host")
	}
}
