package domainxml

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// asFound returns a sample of a domain that another tool made, and the definition that asks for no change.
func asFound(t testing.TB, file string) (string, hypervisor.Definition) {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	d, err := Decode(string(text))
	if err != nil {
		t.Fatal(err)
	}
	def := hypervisor.Definition{
		UUID: d.UUID, Name: d.Name, VCPUs: d.VCPUs, MemoryMiB: d.MemoryMiB,
		Stamp: hypervisor.Stamp{Cluster: "c", Instance: d.UUID, Generation: 1, Adopted: true},
	}
	for i, plug := range d.Plugs {
		if plug.Kind == hypervisor.NetworkBridge || plug.Kind == hypervisor.NetworkLibvirt {
			def.NICs = append(def.NICs, hypervisor.NIC{MAC: d.MACs[i], Kind: plug.Kind, Source: plug.Source})
		}
	}
	return string(text), def
}

// changedLines amends a document, and returns the lines that it has gained and lost apart from the stamp.
func changedLines(t *testing.T, text string, def hypervisor.Definition) (gained, lost string) {
	t.Helper()
	amended, err := Amend(text, def)
	if err != nil {
		t.Fatal(err)
	}
	if again, err := Amend(amended, def); err != nil || again != amended {
		t.Errorf("amending again changes it (%v):\n%s", err, again)
	}
	if d, err := Decode(amended); err != nil || d.Stamp == nil || *d.Stamp != def.Stamp {
		t.Errorf("its stamp is %+v (%v)", d.Stamp, err)
	}
	bare, _ := WithoutStamp(amended)
	lines := func(text string) []string {
		return regexp.MustCompile(`\s*\n\s*`).Split(strings.Replace(text, "<metadata></metadata>", "", 1), -1)
	}
	without := func(a, b []string) string {
		for _, line := range b {
			if at := slices.Index(a, line); at >= 0 {
				a = slices.Delete(a, at, at+1)
			}
		}
		return strings.Join(a, "")
	}
	return without(lines(bare), lines(text)), without(lines(text), lines(bare))
}

func TestAmendKeepsEverySample(t *testing.T) {
	files, _ := filepath.Glob("testdata/found/*.xml")
	if len(files) < 25 {
		t.Fatalf("%d samples", len(files))
	}
	for _, file := range files {
		t.Run(filepath.Base(file), func(t *testing.T) {
			text, def := asFound(t, file)
			if gained, lost := changedLines(t, text, def); gained+lost != "" {
				t.Errorf("without a change it gains %s and loses %s", gained, lost)
			}
			def.MemoryMiB, def.VCPUs = 65536, 64
			gained, _ := changedLines(t, text, def)
			sizes := `^<memory unit="KiB">67108864</memory><currentMemory unit="KiB">67108864</currentMemory>` +
				`<vcpu [^<>]*>64</vcpu>$`
			if !regexp.MustCompile(sizes).MatchString(gained) {
				t.Errorf("resized, it gains %s", gained)
			}
		})
	}
}

func TestAmendDevices(t *testing.T) {
	volume := hypervisor.Disk{Path: "/p/np-1-volume.qcow2", Format: "qcow2", Role: hypervisor.DiskVolume, Slot: 1}
	for name, c := range map[string]struct {
		sample       string
		edit         func(*hypervisor.Definition)
		gained, lost string // regular expressions
	}{
		"a volume takes a free name": {"db-disks", func(d *hypervisor.Definition) { d.Disks = append(d.Disks, volume) },
			`^<disk .*np-1-volume.*dev="vde".*</disk></devices>$`, `^</devices>$`},
		"a disk that the record has elsewhere stays": {"db-disks", func(d *hypervisor.Definition) {
			d.Disks = []hypervisor.Disk{{Path: "/p/base.qcow2", Format: "qcow2", Role: hypervisor.DiskRoot}}
		}, `^$`, `^$`},
		"another bridge": {"ubuntu-bridge", func(d *hypervisor.Definition) { d.NICs[0].Source = "br9" },
			`^<interface type="bridge"><source bridge="br9">(</source>)?$`, `^<interface type='bridge'><source [^>]*>$`},
		"another model": {"ubuntu-bridge", func(d *hypervisor.Definition) { d.NICs[0].Model = "e1000" },
			`^<model type="e1000">(</model>)?$`, `^<model type='virtio'/>$`},
		"a filter": {"ubuntu-bridge", func(d *hypervisor.Definition) { d.NICs[0].Filter = &hypervisor.Filter{} },
			`^<filterref filter="np-.*</interface>$`, `^</interface>$`},
		"a NIC without a block stays": {"ubuntu-bridge", func(d *hypervisor.Definition) { d.NICs = nil }, `^$`, `^$`},
		"a NIC goes": {"ubuntu-bridge", func(d *hypervisor.Definition) {
			d.DropMACs, d.NICs = []string{d.NICs[0].MAC}, nil
		}, `^$`, `^<interface type='bridge'>.*</interface>$`},
		"a NIC comes": {"ubuntu-bridge", func(d *hypervisor.Definition) {
			d.NICs = append(d.NICs, hypervisor.NIC{MAC: "52:00:00:00:00:09", Kind: hypervisor.NetworkBridge, Source: "br1"})
		}, `^<interface type="bridge">.*52:00:00:00:00:09.*</interface></devices>$`, `^</devices>$`},
	} {
		t.Run(name, func(t *testing.T) {
			text, def := asFound(t, "testdata/found/"+c.sample+".xml")
			c.edit(&def)
			gained, lost := changedLines(t, text, def)
			if !regexp.MustCompile(c.gained).MatchString(gained) || !regexp.MustCompile(c.lost).MatchString(lost) {
				t.Errorf("it gains %s\nand loses %s", gained, lost)
			}
		})
	}
}

func TestAmendRemovesDetachedVolume(t *testing.T) {
	text, def := asFound(t, "testdata/found/db-disks.xml")
	with := def
	with.Disks = []hypervisor.Disk{{Path: "/p/np-1-volume.qcow2", Format: "qcow2", Role: hypervisor.DiskVolume}}
	attached, err := Amend(text, with)
	if err != nil {
		t.Fatal(err)
	}
	detached, _ := Amend(attached, def)
	if want, _ := Amend(text, def); detached != want || attached == want {
		t.Errorf("detached:\n%s", detached)
	}
}

// Limits that somebody has written by hand stay, unless the volume has had an iotune block.
func TestAmendLimitsOfAVolume(t *testing.T) {
	text, def := asFound(t, "testdata/found/db-disks.xml")
	own := strings.Count(text, "<iotune>")
	for _, c := range []struct {
		limits hypervisor.IOLimits
		tuned  bool
		want   string
	}{
		{hypervisor.IOLimits{TotalIOPS: 77}, true, "<total_iops_sec>77<"},
		{hypervisor.IOLimits{ReadIOPS: 78}, true, "<iotune><read_iops_sec>78</read_iops_sec></iotune>"},
		{hypervisor.IOLimits{}, false, "<read_iops_sec>78<"},
		{hypervisor.IOLimits{}, true, ""},
	} {
		def.Disks = []hypervisor.Disk{
			{Path: "/p/np-1-volume.qcow2", Format: "qcow2", Role: hypervisor.DiskVolume, Limits: c.limits, Tuned: c.tuned},
		}
		var err error
		if text, err = Amend(text, def); err != nil {
			t.Fatal(err)
		}
		if !strings.Contains(text, c.want) || strings.Count(text, "<iotune>") != own+min(len(c.want), 1) {
			t.Fatalf("%+v:\n%s", c, text)
		}
	}
}

func FuzzAmend(f *testing.F) {
	text, def := asFound(f, "testdata/found/nat-portgroup.xml")
	f.Add(text)
	def.VCPUs, def.MemoryMiB, def.NICs[0].Source, def.NICs[0].MTU = 3, 77, "other", 9000
	f.Fuzz(func(t *testing.T, text string) {
		if amended, err := Amend(text, def); err == nil {
			if _, err := Decode(amended); err != nil {
				t.Errorf("%v in %s", err, amended)
			}
		}
	})
}

func TestAmendNeedsOnlyOneFormerPathOfADisk(t *testing.T) {
	const id = "0b0b0b0b-0000-4000-8000-000000000001"
	for file, isKnown := range map[string]bool{"/p/second": true, "/p/other": false} {
		got, err := Amend(`<domain><uuid>`+id+`</uuid><memory>1024</memory><vcpu>1</vcpu><devices><disk type="file">`+
			`<source file="`+file+`"/><target dev="vda"/></disk></devices></domain>`,
			hypervisor.Definition{
				UUID: id, VCPUs: 1, MemoryMiB: 1, Disks: []hypervisor.Disk{{Path: "/p/new", Format: "qcow2"}},
				Renames: []hypervisor.DiskRename{{From: "/p/first", To: "/p/new"}, {From: "/p/second", To: "/p/new"}},
			})
		if isKnown != (err == nil) || isKnown != strings.Contains(got, "/p/new") {
			t.Errorf("%s: %v in %s", file, err, got)
		}
	}
}

// A restore gives a raw disk a qcow2 file, however the document has named the disk.
func TestAmendRestoredDisk(t *testing.T) {
	const id = "0b0b0b0b-0000-4000-8000-000000000001"
	for kind, source := range map[string]string{"file": `file="/p/a.img"`, "volume": `pool="p" volume="a.img"`} {
		got, err := Amend(`<domain><uuid>`+id+`</uuid><memory>1024</memory><vcpu>1</vcpu><devices><disk type="`+kind+
			`"><driver type="raw"/><source `+source+`/><target dev="vda"/></disk></devices></domain>`,
			hypervisor.Definition{
				UUID: id, VCPUs: 1, MemoryMiB: 1, Disks: []hypervisor.Disk{{Path: "/p/new", Format: "qcow2"}},
				Renames: []hypervisor.DiskRename{{From: "/p/a.img", To: "/p/new"}},
			})
		if want := `<disk type="file"><driver type="qcow2"/><source file="/p/new"/>`; !strings.Contains(got, want) {
			t.Errorf("%s: %v in %s", kind, err, got)
		}
	}
}

func TestCloneHasNoStamp(t *testing.T) {
	text, def := asFound(t, "testdata/found/db-disks.xml")
	stamped, _ := Amend(text, def)
	clone := strings.Replace(stamped, "<uuid>"+def.UUID, "<uuid>0a0a0a0a-0000-4000-8000-000000000001", 1)
	if d, err := Decode(clone); err != nil || d.Stamp != nil || clone == stamped {
		t.Errorf("its stamp is %+v (%v)", d.Stamp, err)
	}
}
