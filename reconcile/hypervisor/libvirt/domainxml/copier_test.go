package domainxml_test

import (
	"strings"
	"testing"

	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/domainxml"
)

func TestCopierHasACPUThatItsHostCanGive(t *testing.T) {
	for _, c := range [][3]string{
		{"qemu", "aarch64", "cortex-a57"}, {"kvm", "aarch64", "host-passthrough"}, {"qemu", "x86_64", "</os><devices>"},
	} {
		if got := domainxml.CopierXML(c[0], c[1], "01234567", nil); !strings.Contains(got, c[2]) {
			t.Errorf("%q: %s", c, got)
		}
	}
}
