package libvirt

import (
	"strings"
	"testing"
)

func TestOpenRefusesWrongTargets(t *testing.T) {
	driver := New(Options{})
	for _, broken := range []string{"", "qemu+tcp:///system"} {
		if _, err := driver.Open(t.Context(), target("kvm1", broken)); err == nil ||
			!strings.Contains(err.Error(), "host kvm1") {
			t.Errorf("%q: got error %v", broken, err)
		}
	}
	wrong := target("kvm1", "qemu:///system")
	wrong.VirtType = "xen"
	if _, err := driver.Open(t.Context(), wrong); err == nil {
		t.Error("a host of virtualisation type xen opens")
	}
	wrong = target("kvm1", "qemu:///system")
	wrong.PeerURI = "nonsense"
	if _, err := driver.Open(t.Context(), wrong); err == nil {
		t.Error("a host with a nonsense peer URI opens")
	}
}
