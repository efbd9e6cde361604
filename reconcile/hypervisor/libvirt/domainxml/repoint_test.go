package domainxml

import "testing"

func TestRepoint(t *testing.T) {
	const (
		head   = `<domain><devices>`
		tail   = `<disk type='file'><source file='/c'/><target dev='vdc'/></disk></devices></domain>`
		before = `<disk type='volume' device='disk'><source pool='p' volume='a' startupPolicy='optional'/>` +
			`<target dev='vda'/></disk><disk type='file'><source file='/b'><seclabel relabel='no'/></source>` +
			`<backingStore type='file'><source file='/base'/><backingStore/></backingStore><target dev='vdb'/></disk>`
		after = `<disk type="file" device="disk"><source file="/p/a &amp; b" startupPolicy="optional"/>` +
			`<target dev='vda'/></disk><disk type='file'><source file="/b"><seclabel relabel='no'/></source>` +
			`<target dev='vdb'/></disk>`
	)
	got, err := Repoint(head+before+tail, map[string]string{"vda": "/p/a & b", "vdb": "/b", "vdz": "/z"})
	if err != nil || got != head+after+tail {
		t.Errorf("got %s, %v\nwant %s", got, err, head+after+tail)
	}
}
