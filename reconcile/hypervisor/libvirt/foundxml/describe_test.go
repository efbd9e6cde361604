package foundxml_test

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/domainxml"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/foundxml"
)

func samples(t testing.TB) map[string]string {
	files, _ := filepath.Glob("../domainxml/testdata/found/*.xml")
	if len(files) == 0 {
		t.Fatal("no samples")
	}
	texts := map[string]string{}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		texts[strings.TrimSuffix(filepath.Base(file), ".xml")] = string(text)
	}
	return texts
}

func describe(t *testing.T, text string) hypervisor.Found {
	t.Helper()
	found, err := foundxml.Describe(text)
	if err != nil {
		t.Fatal(err)
	}
	return found
}

func unpack(t *testing.T, document []byte) string {
	t.Helper()
	r, err := gzip.NewReader(bytes.NewReader(document))
	if err != nil {
		t.Fatal(err)
	}
	text, err := io.ReadAll(r)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func prevented(found hypervisor.Found) string {
	var abilities []string
	for _, o := range found.Obstacles {
		abilities = append(abilities, string(o.Prevents))
	}
	slices.Sort(abilities)
	return strings.Join(slices.Compact(abilities), ", ")
}

func TestObstaclesOfSamples(t *testing.T) {
	want := map[string]string{
		"direct-kernel": "move", "gpu-passthrough": "move", "scsi-wwn": "move, snapshot", "shared-folder": "move",
		"topology": "change vCPUs, migrate live", "win2022": "change vCPUs",
	}
	for name, text := range samples(t) {
		if found := describe(t, text); prevented(found) != want[name] || found.Managers != nil {
			t.Errorf("%s: want obstacles to %q only: %v, %v", name, want[name], found.Obstacles, found.Managers)
		}
	}
}

func TestDocumentAndDigest(t *testing.T) {
	digests := map[string]bool{}
	for name, text := range samples(t) {
		found := describe(t, text)
		digests[found.Digest] = true
		if document := unpack(t, found.Document); document != text && !strings.Contains(text, "passwd") {
			t.Errorf("%s: the document differs:\n%s", name, document)
		}
		stamped, err := domainxml.Retarget(text, hypervisor.Stamp{Cluster: "c", Generation: 3}, nil, nil)
		if err != nil {
			t.Fatal(err)
		}
		again := describe(t, strings.ReplaceAll(stamped, "\n", "\n\t"))
		if again.Digest != found.Digest || again.Managers != nil ||
			strings.Contains(unpack(t, again.Document), "stamp") {
			t.Errorf("%s: the stamp or white space shows", name)
		}
		if describe(t, strings.Replace(text, "function='0x0'", "function='0x5'", 1)).Digest == found.Digest {
			t.Errorf("%s: the digest misses a device's address", name)
		}
	}
	if len(digests) != len(samples(t)) {
		t.Error("two samples have one digest")
	}
}

func TestDisplayThatLosesItsPasswordIsNotPublic(t *testing.T) {
	document := unpack(t, describe(t, samples(t)["ubuntu-bridge"]).Document)
	if strings.Contains(document, "passwd") || strings.Contains(document, "0.0.0.0") ||
		!strings.Contains(document, "<graphics type='vnc' port='-1' autoport='yes' listen='127.0.0.1'>") {
		t.Error(document)
	}
}

func TestDisks(t *testing.T) {
	found := describe(t, `<domain><devices>
<disk type='file' device='cdrom'><source file='/a.iso'/><target dev='sda'/><boot order='1'/><readonly/></disk>
<disk type='file' device='cdrom'><target dev='sdb'/></disk>
<disk type='file' device='disk'><source file='/data'/><target dev='vda'/></disk>
<disk type='file' device='disk'><driver type='qcow2'/><source file='/root'/><target dev='vdb'/><boot order='2'/>
  <backingStore><source file='/mid'/><backingStore><source file='/base'/><backingStore/></backingStore></backingStore>
</disk>
<disk type='network' device='disk'><source protocol='rbd' name='p/v'/><target dev='vdc'/></disk>
<disk type='network' device='disk'><source protocol='iscsi' name='iqn.x/1'/><target dev='vdd'/></disk>
</devices></domain>`)
	var got []string
	for _, d := range found.Disks {
		got = append(got, fmt.Sprint(d.Target, d.Path, " ", d.Format, d.Backing, d.CDROM))
	}
	want := []string{
		"vdb/root qcow2[/mid /base] false", "sda/a.iso raw[] true", "vda/data raw[] false", "vdcrbd:p/v raw[] false",
		"vdd raw[] false",
	}
	if !slices.Equal(got, want) || prevented(found) != "snapshot" || !found.Obstacles[0].NetworkDisk ||
		found.Obstacles[0].Why != "vdd is served by iscsi" {
		t.Errorf("got %q and %v", got, found.Obstacles)
	}
}

func TestManagers(t *testing.T) {
	mark := func(space, inside string) string {
		return "<metadata><m:x xmlns:m='" + space + "'>" + inside + "</m:x></metadata>"
	}
	const cockpit = "https://github.com/cockpit-project/cockpit-machines"
	for inside, want := range map[string]string{
		mark("http://openstack.org/xmlns/libvirt/nova/1.1", "") + "<name>instance-0000002a</name>": "OpenStack Nova!",
		mark("http://ovirt.org/vm/tune/1.0", ""):                                                   "oVirt!",
		mark("http://github.com/dmacvicar/terraform-provider-libvirt/", ""):                        "Terraform",
		mark(cockpit, "<m:has_install_phase>true</m:has_install_phase>"):                           "Cockpit!",
		mark(cockpit, "<m:has_install_phase>false</m:has_install_phase>"):                          "",
		mark("urn:mine", ""):     `the tool that writes "urn:mine"`,
		"<name>i-2-34-VM</name>": "CloudStack!",
		"<description>Source: /home/a/Vagrantfile</description>": "Vagrant",
	} {
		got := ""
		for _, m := range describe(t, "<domain>"+inside+"</domain>").Managers {
			if got += m.Name; m.Forbids {
				got += "!"
			}
		}
		if got != want {
			t.Errorf("%s: got %q, want %q", inside, got, want)
		}
	}
}

func TestOS(t *testing.T) {
	for id, want := range map[string]string{
		"microsoft.com/win/2k22": "Windows Server 2022", "microsoft.com/win/2k8r2": "Windows Server 2008 R2",
		"debian.org/debian/11": "Debian 11", "redhat.com/rhel/9-unknown": "RHEL 9", "libosinfo.org/unknown": "",
	} {
		text := "<domain><metadata><libosinfo><os id='http://" + id + "'/></libosinfo></metadata></domain>"
		if got := describe(t, text).OS; got != want {
			t.Errorf("%s: got %q, want %q", id, got, want)
		}
	}
}

func FuzzDescribe(f *testing.F) {
	f.Add(samples(f)["ubuntu-bridge"])
	f.Add(samples(f)["gpu-passthrough"])
	f.Fuzz(func(t *testing.T, text string) {
		if found, err := foundxml.Describe(text); err == nil && unpack(t, found.Document) == "" {
			t.Error("the document is empty")
		}
	})
}
