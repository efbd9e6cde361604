package xmlpatch

import (
	"errors"
	"strings"
	"testing"
)

const document = `<domain  type='kvm'>
  <!-- <clock/> -->
  <title>a &amp; b</title><clock offset = "utc"/>
  <devices>
    <disk><serial>root</serial><target dev='vda'/></disk>
    <disk><serial>swap</serial><target dev='vdb'/></disk>
    <hostdev mode='subsystem' type='pci'><source><address domain='0x0000' bus='0x1a'/></source><rom/></hostdev>
    <shmem name='s'><size unit='M'>1024</size></shmem>
  </devices>
  <q:commandline xmlns:q='urn:q'><q:arg value='x'/></q:commandline>
</domain>`

// Each edit must change the one place in the document, and no other byte.
func TestApply(t *testing.T) {
	for _, c := range []struct {
		edit     Edit
		old, now string
	}{
		{Edit{Add: "/domain/devices", XML: " <a/><b/>\n"}, "</devices>", "<a/><b/></devices>"},
		{Edit{Add: "/domain/clock", XML: "<timer/>"}, `"utc"/>`, `"utc"><timer/></clock>`},
		{Edit{Replace: "/domain/clock", XML: "<x>1</x>"}, `<clock offset = "utc"/>`, "<x>1</x>"},
		{Edit{Remove: "/domain/devices/disk[2]/serial"}, "<serial>swap</serial>", ""},
		{Edit{Remove: `/domain/devices/disk[serial="root"]/target/@dev`}, " dev='vda'", ""},
		{Edit{Remove: "/domain/q:commandline/q:arg[@value='x'][1]"}, "<q:arg value='x'/>", ""},
		{Edit{Set: "/domain/clock/@offset", Value: `"<&`}, ` offset = "utc"`, ` offset="&#34;&lt;&amp;"`},
		{Edit{Set: "/domain/devices/disk[target/@dev='vdb']/target/@bus", Value: "x"},
			" dev='vdb'", ` bus="x" dev='vdb'`},
		{Edit{Set: "/domain/title", Value: "</title>"}, "a &amp; b", "&lt;/title&gt;"},
		{Edit{Set: "/domain/devices/hostdev/rom", Value: "x"}, "<rom/>", "<rom>x</rom>"},
	} {
		got, err := Apply(document, c.edit)
		if want := strings.Replace(document, c.old, c.now, 1); err != nil || got != want || got == document {
			t.Errorf("%+v: %v\n%s", c.edit, err, got)
		}
	}
}

func TestMistakes(t *testing.T) {
	deep := strings.Repeat("<a>", MaxDepth+1) + strings.Repeat("</a>", MaxDepth+1)
	for says, e := range map[string]Edit{
		"there is only clock, devices": {Remove: "/domain/device/disk"},
		"no disk meets":                {Remove: "/domain/devices/disk[3]"},
		"@x matches nothing":           {Remove: "/domain/clock/@x"},
		"matches 2 elements":           {Remove: "/domain/devices/disk/serial"},
		`read from "//disk"`:           {Remove: "//disk"},
		`read from "[0]"`:              {Remove: "/domain/clock[0]"},
		"exactly one":                  {Remove: "/domain/clock", Add: "/domain"},
		"whole document":               {Remove: "/domain"},
		"xml goes with":                {Remove: "/domain/clock", XML: "<a/>"},
		"value goes with":              {Add: "/domain", XML: "<a/>", Value: "x"},
		"needs a value":                {Set: "/domain/title"},
		"can't hold":                   {Set: "/domain/title", Value: "\x00"},
		"use replace":                  {Set: "/domain/devices", Value: "x"},
		"namespace":                    {Set: "/domain/devices/@xmlns", Value: "x"},
		"path of an element":           {Add: "/domain/@x", XML: "<a/>"},
		"isn't closed":                 {Add: "/domain", XML: "<a>"},
		"closes nothing":               {Add: "/domain/devices", XML: "</devices><devices>"},
		"twice":                        {Add: "/domain", XML: "<a b='1' b='2'/>"},
		"DOCTYPE":                      {Add: "/domain", XML: "<!DOCTYPE a><a/>"},
		"no text around":               {Add: "/domain", XML: "sound"},
		"without declaring":            {Add: "/domain", XML: "<q:a/>"},
		"takes one element":            {Replace: "/domain/clock", XML: "<a/><b/>"},
		"the limit is 16":              {Add: "/domain", XML: deep},
	} {
		if _, err := Apply(document, e); err == nil || !strings.Contains(err.Error(), says) {
			t.Errorf("%+v: %v, want %q", e, err, says)
		}
	}
}

func TestIsIn(t *testing.T) {
	for text, want := range map[string]bool{
		"<hostdev type='pci'><source><address bus='26' domain='0'/></source></hostdev>": true,
		"<hostdev type='pci'><source><address bus='27' domain='0'/></source></hostdev>": false,
		"<hostdev managed='yes'/>":                  false,
		"<shmem><size unit='GiB'>1</size></shmem>":  true,
		"<shmem><size unit='G'>1024</size></shmem>": false,
		"<sound/>": false,
	} {
		all, err := Edit{Add: "/domain/devices", XML: text}.Additions()
		if err != nil || all[0].IsIn(document) != want {
			t.Errorf("%s: want %v: %v", text, want, err)
		}
	}
}

func TestCheckForDomain(t *testing.T) {
	const disk = "/domain/devices/disk[serial='root']"
	for _, e := range []Edit{
		{Set: "/domain/uuid", Value: "x"}, {Remove: "/domain/name"}, {Add: "/domain", XML: "<title/><uuid/>"},
		{Remove: "/domain/metadata"}, {Set: "/domain/metadata/any:stamp/@cluster", Value: "x"},
		{Add: "/domain/metadata", XML: "<a xmlns='https://novaplan.dev/xmlns/domain/1'/>"},
		{Remove: disk}, {Remove: "/domain/devices"}, {Add: disk, XML: "<source file='/x'/>"},
		{Set: disk + "/source/@file", Value: "/x"}, {Replace: disk + "/serial", XML: "<source/>"},
		{Replace: disk + "/driver", XML: "<driver type='raw'/>"}, {Replace: "/domain/devices/rng", XML: "<disk/>"},
		{Remove: "/domain/devices/interface/filterref"}, {Set: "/domain/memory", Value: "1"},
		{Replace: "/domain/cpu", XML: "<cpu><numa/></cpu>"}, {Add: "/domain/cpu", XML: "<numa/>"},
		{Add: "/domain/devices", XML: "<disk><alias/></disk>"}, {Add: "/domain/devices", XML: "<interface/>"},
		{Remove: "/devices/rng"},
	} {
		if CheckForDomain(e) == nil {
			t.Errorf("%+v is accepted", e)
		}
	}
	for _, e := range []Edit{
		{Set: disk + "/driver/@io", Value: "threads"}, {Add: disk, XML: "<iotune/>"},
		{Add: "/domain/devices", XML: "<disk><source/></disk><interface><mac/></interface>"},
		{Replace: "/domain/cpu", XML: "<cpu/>"}, {Add: "/domain", XML: "<memoryBacking/>"},
		{Add: "/domain/metadata", XML: "<a:b xmlns:a='urn:a'/>"}, {Remove: "/domain/devices/memballoon"},
	} {
		if err := CheckForDomain(e); err != nil {
			t.Errorf("%+v: %v", e, err)
		}
	}
}

func TestCheckReachable(t *testing.T) {
	e := Edit{Set: "/domain/devices/sound/codec/@type", Value: "x"}
	if err := CheckReachable(e, nil); !errors.Is(err, ErrNoMatch) {
		t.Errorf("without a sound card: %v", err)
	}
	if err := CheckReachable(e, []Edit{{Add: "/domain/devices", XML: "<sound><codec/></sound>"}}); err != nil {
		t.Errorf("after one was added: %v", err)
	}
}

// FuzzApply checks that an edit leaves a well-formed document.
func FuzzApply(f *testing.F) {
	f.Add(document, "/domain/devices/disk[target/@dev='vda']", "<a b='1'><c unit='k'>2</c></a>")
	f.Add("<a b='>'/>", "/a/@b", "'\"")
	f.Fuzz(func(t *testing.T, document, path, text string) {
		for _, e := range []Edit{
			{Add: path, XML: text}, {Replace: path, XML: text}, {Remove: path}, {Set: path, Value: text},
		} {
			_, _ = CheckForDomain(e), CheckReachable(e, []Edit{e})
			got, err := Apply(document, e)
			if err != nil {
				continue
			}
			if _, err := parseStrictly(got); err != nil && !strings.Contains(err.Error(), "nested") {
				t.Errorf("%+v leaves %q: %v", e, got, err)
			}
		}
	})
}
