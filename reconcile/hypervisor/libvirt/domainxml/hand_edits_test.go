package domainxml_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/internal/xmlpatch"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/domainxml"
	"github.com/novaplan/novaplan/spec"
)

const libvirt9, libvirt11 = 9_000_000, 11_003_000

// printed is a definition of ours as libvirt 9.0 prints it.
const printed = `<domain type='qemu'><name>g</name><uuid>1</uuid>
<metadata><np:stamp xmlns:np="https://novaplan.dev/xmlns/domain/1" record="{}" generation="1"/></metadata>
<memory unit='KiB'>65536</memory><currentMemory unit='KiB'>65536</currentMemory>
<vcpu placement='static' current='1'>2</vcpu>
<os firmware='efi'><type arch='x86_64' machine='pc-q35-7.2'>hvm</type></os><features><acpi/></features>
<cpu mode='maximum' check='none'/><on_poweroff>destroy</on_poweroff><on_reboot>restart</on_reboot>
<on_crash>destroy</on_crash><devices>
<disk type='file' device='disk'><driver name='qemu' type='qcow2'/><source file='/p/np-1-root-0.qcow2'/>
<target dev='vda' bus='virtio'/><serial>root</serial></disk>
<interface type='bridge'><mac address='52:54:00:00:00:01'/><source bridge='br0'/><model type='virtio'/></interface>
<input type='mouse' bus='ps2'/><graphics type='vnc'><listen type='socket'/></graphics><audio id='1' type='none'/>
<rng model='virtio'><backend model='random'>/dev/urandom</backend></rng></devices></domain>`

func withBaseline(t *testing.T, text string) string {
	t.Helper()
	text, err := domainxml.ParseDump(text).AsBaseline(libvirt9).PutIn(text)
	if err != nil {
		t.Fatal(err)
	}
	return text
}

// changed returns text with each even string replaced by the next.
func changed(t *testing.T, text string, pairs ...string) string {
	t.Helper()
	for pair := range slices.Chunk(pairs, 2) {
		if !strings.Contains(text, pair[0]) {
			t.Fatalf("there is no %s", pair[0])
		}
		text = strings.Replace(text, pair[0], pair[1], 1)
	}
	return text
}

func editedPaths(edits []hypervisor.HandEdit) string {
	var paths []string
	for _, e := range edits {
		paths = append(paths, strings.TrimPrefix(strings.TrimPrefix(e.Path, "/domain/"), "devices/"))
	}
	return strings.Join(paths, " ")
}

func TestEditsAreSeenAndMadeAgain(t *testing.T) {
	for want, c := range map[string]struct {
		change               []string
		isGuessed, isRefused bool // it is seen without a baseline; no patch may make it
	}{
		"disk[serial='root']/driver/@cache": {change: []string{"<driver ", "<driver cache='unsafe' "}, isGuessed: true},
		"on_reboot":                         {change: []string{">restart<", ">destroy<"}, isGuessed: true},
		"description": {
			change: []string{"<os ", "<description>a &lt;b&gt;\n'c'</description><os "}, isGuessed: true,
		},
		"metadata/a:b": {change: []string{"<metadata>", "<metadata><a:b xmlns:a='urn:a'>c</a:b>"}, isGuessed: true},
		"qemu:commandline": {isGuessed: true, change: []string{
			"<domain ", "<domain xmlns:qemu='urn:q' ", "<os ", "<qemu:commandline><qemu:arg/></qemu:commandline><os ",
		}},
		"sound sound[2]": {change: []string{"<rng ", "<sound model='a'/><sound model='b'/><rng "}, isGuessed: true},
		"features/acpi":  {change: []string{"<acpi/>", ""}},
		"rng":            {change: []string{"<rng ", "<!--", "</rng>", "-->"}},
		"disk[target/@dev='vdb']": {isRefused: true, change: []string{
			"<rng ", "<disk device='disk'><source file='/x'/><target dev='vdb'/></disk><rng ",
		}},
		"vcpu/@current": {change: []string{" current='1'", ""}, isRefused: true},
		"currentMemory memory": {
			change: []string{"<memory unit='KiB'>65536", "<memory unit='KiB'>131072"}, isRefused: true,
		},
		"graphics[@type='vnc']/@passwd graphics[@type='vnc']/listen/@type": {
			change: []string{"'vnc'>", "'vnc' passwd='secret'>", "'socket'", "'address'"}, isRefused: true,
		},
		"disk[serial='other'] disk[serial='root']": {change: []string{">root<", ">other<"}, isRefused: true},
	} {
		t.Run(want, func(t *testing.T) {
			base := withBaseline(t, printed)
			edited := domainxml.ParseDump(changed(t, base, c.change...))
			edits, patched := edited.Edits(libvirt9), base
			if got, later := editedPaths(edits), editedPaths(edited.Edits(libvirt11)); got != want || later != want {
				t.Fatalf("got %q, and after an upgrade %q", got, later)
			}
			guessed := editedPaths(domainxml.ParseDump(changed(t, printed, c.change...)).Edits(libvirt9))
			if (guessed == want) != c.isGuessed {
				t.Errorf("without a baseline: %q", guessed)
			}
			for _, e := range edits {
				if e.IsKept() == c.isRefused || strings.Contains(e.Found, "secret") {
					t.Fatalf("got %+v", e)
				}
				patched, _ = xmlpatch.Apply(patched, xmlpatch.Edit(e.Patch))
			}
			if c.isRefused {
				return
			}
			redone, err := domainxml.Redo(base, edits)
			for _, text := range []string{patched, redone} {
				if got := domainxml.ParseDump(text).Edits(libvirt9); err != nil || !slices.Equal(got, edits) {
					t.Errorf("got %+v (%v), want %+v", got, err, edits)
				}
			}
		})
	}
}

func TestWhatOthersChangeIsNoEdit(t *testing.T) {
	upgrade := []string{
		"</os>", "<loader readonly='yes'>/c.fd</loader><nvram>/v.fd</nvram><firmware/></os>",
		"<acpi/>", "<acpi/><smm state='on'/>", "check='none'", "check='none' migratable='on'",
		"<rng ", "<watchdog model='itco' action='reset'/><rng future='yes' ",
	}
	pivot := []string{"root-0.qcow2'/>", "root-1.raw'/><backingStore/>", "type='qcow2'", "type='raw'"}
	patch := []string{`record="{}"`, `record='{"patch":[{"xml":"\u003csound"}]}'`, "<rng ", "<sound/><rng "}
	adopted := []string{"generation=", `adopted="yes" generation=`, "<os ", "<title>a</title><os "}
	for _, c := range []struct {
		text    string
		libvirt int
	}{
		{changed(t, withBaseline(t, printed), upgrade...), libvirt11}, {changed(t, printed, upgrade...), libvirt11},
		{changed(t, printed, "<rng ",
			"<watchdog model='i6300esb' action='pause'/><watchdog model='itco' action='pause'/><rng "), libvirt11},
		{changed(t, withBaseline(t, printed), pivot...), libvirt9}, {changed(t, printed, patch...), libvirt9},
		{changed(t, withBaseline(t, printed), adopted...), libvirt9},
		{changed(t, withBaseline(t, printed), `packed="`, `packed="damaged`), libvirt9},
	} {
		if edits := domainxml.ParseDump(c.text).Edits(c.libvirt); len(edits) > 0 {
			t.Errorf("got %+v in %s", edits, c.text)
		}
	}
}

func TestBaselineFollowsAMigration(t *testing.T) {
	before := changed(t, withBaseline(t, printed), "<os ", "<title>a</title><os ", "<devices>",
		"<devices><controller type='scsi' index='7'/>")
	before, _ = domainxml.NoteAdditions(before, libvirt9)
	after, err := domainxml.FollowChange(before, changed(t, before, "br0", "br1"), true)
	if got := editedPaths(domainxml.ParseDump(after).Edits(libvirt9)); err != nil ||
		!strings.Contains(got, "title") || !strings.Contains(got, "controller") || strings.Contains(got, "interface") {
		t.Errorf("got %q, %v", got, err)
	}
}

func TestInterruptedDefinitionListsItsEdits(t *testing.T) {
	want := []hypervisor.HandEdit{{Path: "/domain/devices/rng", Patch: spec.XMLEdit{Remove: "/domain/devices/rng"}}}
	text, err := domainxml.Baseline{Pending: want}.PutIn(printed)
	if got := domainxml.ParseDump(text).Edits(libvirt9); err != nil || !slices.Equal(got, want) {
		t.Errorf("got %+v, %v", got, err)
	}
}

func TestEditsOfARunningGuest(t *testing.T) {
	next := withBaseline(t, printed)
	live := changed(t, next, "<domain ", "<domain id='1' ", "mode='maximum'", "mode='custom'",
		"<serial>", "<alias name='virtio-disk0'/><iotune><group_name>drive-a</group_name></iotune><serial>",
		"<os ", "<cputune><period>100000</period><quota>-1</quota></cputune><seclabel/><os ")
	check := func(when, want string, undone bool) {
		t.Helper()
		edits := domainxml.ParseDump(live).LiveEdits(domainxml.ParseDump(next), nil)
		if got := editedPaths(edits); got != want || len(edits) > 0 && edits[0].Undone != undone {
			t.Errorf("%s: got %+v", when, edits)
		}
	}
	define := func(text string, undo bool) {
		next = withBaseline(t, text)
		baseline, _ := domainxml.ParseDump(live).LiveBaseline(domainxml.ParseDump(next).AsBaseline(libvirt9), undo)
		live, _ = baseline.PutIn(live)
	}
	check("started", "", false)
	define(changed(t, printed, "<rng ", "<watchdog model='ib700'/><rng "), false)
	check("with a device that waits for the next start", "", false)
	live = changed(t, live, " current='1'", "")
	define(changed(t, printed, " current='1'>2", ">2"), false)
	define(printed, false)
	check("grown, and to shrink at the next start", "", false)

	const link = "interface[mac/@address='52:54:00:00:00:01']/link"
	live = changed(t, live, "</interface>", "<link state='down'/></interface>")
	check("edited", link, false)
	define(printed, false)
	check("defined anew", link, false)
	define(printed, true)
	define(printed, false)
	check("undone", link, true)
	define(changed(t, printed, "</interface>", "<link state='down'/></interface>"), false)
	check("taken over by a patch", "", false)
}

func TestEjectedMediumIsAnEditOnlyIfItIsWanted(t *testing.T) {
	const medium = "<source file='/p/np-image-1'/>"
	full := changed(t, printed, "<rng ", "<disk type='file' device='cdrom'>"+medium+"<target dev='sdb'/></disk><rng ")
	live := changed(t, withBaseline(t, full), "<domain ", "<domain id='1' ", medium, "<source index='3'/>")
	for want, next := range map[string]string{"": changed(t, full, medium, ""), "disk[target/@dev='sdb']/source": full} {
		edits := domainxml.ParseDump(live).LiveEdits(domainxml.ParseDump(withBaseline(t, next)), nil)
		if editedPaths(edits) != want {
			t.Errorf("got %+v, want %q", edits, want)
		}
	}
}

func TestWatchdogOfAnEarlierVersionIsToldByItsSlot(t *testing.T) {
	for slot, want := range map[string]string{"0x15": "", "0x03": "watchdog[@model='i6300esb']"} {
		d := domainxml.ParseDump(changed(t, printed, "</rng>", "<address type='pci' slot='0x14'/></rng>"+
			"<watchdog model='i6300esb' action='reset'><address type='pci' slot='"+slot+"'/></watchdog>"))
		if got := editedPaths(d.Edits(libvirt9)); got != want || !d.IsGuessed() {
			t.Errorf("in slot %s: got %q", slot, got)
		}
	}
}

// A guest that was started with an edit of its cache mode has that until its next start.
func TestUndoneEditLastsWhileTheGuestRuns(t *testing.T) {
	next := domainxml.ParseDump(withBaseline(t, printed))
	edited := changed(t, withBaseline(t, printed), "type='qcow2'", "type='qcow2' cache='unsafe'")
	saved := domainxml.ParseDump(edited).Edits(libvirt9)
	for started, want := range map[string]int{edited: 1, withBaseline(t, printed): 0} {
		live := changed(t, started, "<domain ", "<domain id='1' ")
		baseline, _ := domainxml.ParseDump(live).LiveBaseline(next.AsBaseline(libvirt9), true, saved...)
		live, _ = baseline.PutIn(live)
		if got := domainxml.ParseDump(live).LiveEdits(next, nil); len(got) != want || want > 0 && !got[0].Undone {
			t.Errorf("got %+v, want %d", got, want)
		}
	}
}
