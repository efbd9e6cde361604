package libvirt

import "testing"

func TestDroppedOverlay(t *testing.T) {
	domain := func(disk string) string {
		return `<domain type="qemu"><name>a</name><memory>1024</memory><vcpu>1</vcpu><os><type>hvm</type></os><devices>` +
			`<disk type="file" device="disk">` + disk + `<target dev="vdx"/></disk></devices></domain>`
	}
	base := domain(`<source file="/extra.qcow2"/>`)
	covered := domain(`<source file="/extra.pre"/>` +
		`<backingStore type="file"><source file="/extra.qcow2"/></backingStore>`)
	if overlay, below := droppedOverlay(covered, base); overlay != "/extra.pre" || below != "/extra.qcow2" {
		t.Errorf("back to the base: got %q on %q", overlay, below)
	}
	for _, same := range []string{base, covered} {
		if overlay, _ := droppedOverlay(same, same); overlay != "" {
			t.Errorf("an unchanged disk drops %s", overlay)
		}
	}
}
