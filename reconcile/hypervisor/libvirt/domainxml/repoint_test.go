package domainxml

import (
	"strings"
	"testing"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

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

func TestSourceRoundTrip(t *testing.T) {
	for file, want := range map[string]string{
		"/a & b": "file", "/dev/shm/a": "file", "/dev/vg/a": "block", "/dev/disk/by-id/a": "block",
		"rbd:vms/a": "network", "rbd:vms/a@b": "network",
	} {
		kind, text := SourceXML(file)
		decoded, err := Decode("<domain><devices><disk>" + text + "</disk></devices></domain>")
		if err != nil || kind != want || decoded.Disks[0].Path != file {
			t.Errorf("%s is a %s disk with %s, read as %+v (%v)", file, kind, text, decoded.Disks, err)
		}
	}
}

func TestRetargetBetweenTypes(t *testing.T) {
	const theirs = `<source protocol='rbd' name='vms/a'><host name='m'/>` +
		`<auth username='cinder'><secret type='ceph' usage='u'/></auth></source>`
	text := `<domain><devices><disk type='network'><driver type='raw'/>` + theirs + `</disk></devices></domain>`
	from := "rbd:vms/a"
	for _, step := range []struct{ to, format, want string }{
		{"rbd:vms/a", "", theirs},
		{"/p/a", "qcow2", `<disk type="file"><driver type="qcow2"/><source file="/p/a"/></disk>`},
		{"/dev/vg/a", "", `<disk type="block"><driver cache="none" type="raw"/><source dev="/dev/vg/a"/></disk>`},
		{"rbd:vms/b", "", `<driver error_policy="stop" cache="none" type="raw"/><source protocol="rbd" name="vms/b">` +
			`<host name="::1" port="3300"></host><auth username="np">`},
	} {
		renamed, err := Retarget(text, hypervisor.Stamp{}, nil,
			[]hypervisor.DiskRename{{From: from, To: step.to, Format: step.format}})
		if from = step.to; err == nil {
			text, err = WithLogins(renamed, func(pool string, _ CephLogin) (CephLogin, error) {
				return OwnCephLogin(pool, "np", []string{"[::1]:3300"}), nil
			})
		}
		if err != nil || !strings.Contains(text, step.want) {
			t.Fatalf("got %s, %v\nwant %s", text, err, step.want)
		}
	}
}
