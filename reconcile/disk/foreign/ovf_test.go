package foreign

import (
	"archive/tar"
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"
	"unicode/utf16"
)

// twoDisks describes a machine with the disks a and b, in that order, and the given hardware.
func twoDisks(hardware string) string {
	return `<?xml version="1.0" encoding="UTF-8"?>
<ovf:Envelope xmlns:ovf="http://schemas.dmtf.org/ovf/envelope/1">
<ovf:References><ovf:File ovf:id="fa" ovf:href="a.vmdk"/><ovf:File ovf:id="fb" ovf:href="b.vmdk"/></ovf:References>
<ovf:DiskSection>
 <ovf:Disk ovf:diskId="a" ovf:fileRef="fa" ovf:capacity="2" ovf:capacityAllocationUnits="byte * 2^30"/>
 <ovf:Disk ovf:diskId="b" ovf:fileRef="fb" ovf:capacity="512"/>
</ovf:DiskSection>
<ovf:VirtualSystem><ovf:VirtualHardwareSection>` + hardware + `</ovf:VirtualHardwareSection></ovf:VirtualSystem>
</ovf:Envelope>`
}

func controller(id, kind, address int) string {
	return fmt.Sprintf(`<Item><rasd:Address>%d</rasd:Address><rasd:InstanceID>%d</rasd:InstanceID>
<rasd:ResourceType>%d</rasd:ResourceType></Item>`, address, id, kind)
}

func drive(id int, resource string, parent, unit int) string {
	return fmt.Sprintf(`<Item><rasd:AddressOnParent>%d</rasd:AddressOnParent><rasd:HostResource>%s</rasd:HostResource>
<rasd:InstanceID>%d</rasd:InstanceID><rasd:Parent>%d</rasd:Parent><rasd:ResourceType>17</rasd:ResourceType></Item>`,
		unit, resource, id, parent)
}

const oVirt = `<ovf:Envelope xmlns:ovf="http://schemas.dmtf.org/ovf/envelope/1/" xmlns:xsi="x">
<References><File ovf:href="g/data" ovf:id="data"/><File ovf:href="system" ovf:id="system"/></References>
<Section xsi:type="ovf:DiskSection_Type">
 <Disk ovf:diskId="data" ovf:fileRef="g/data" ovf:parentRef="" ovf:volume-format="RAW" ovf:boot="false"/>
 <Disk ovf:diskId="system" ovf:fileRef="system" ovf:volume-format="COW" ovf:boot="true"
  ovf:format="http://www.vmware.com/specifications/vmdk.html#sparse"/>
</Section>
<Content xsi:type="ovf:VirtualSystem_Type"><BiosType>3</BiosType></Content></ovf:Envelope>`

func inUTF16(text string, order interface{ AppendUint16([]byte, uint16) []byte }) string {
	var b []byte
	for _, unit := range utf16.Encode([]rune(strings.Replace(text, "UTF-8", "UTF-16", 1))) {
		b = order.AppendUint16(b, unit)
	}
	return string(b)
}

func summary(a *Appliance) string {
	var words []string
	for _, d := range a.Disks {
		words = append(words, d.Name+":"+d.Format)
	}
	if words = append(words, a.Media...); a.UEFI {
		words = append(words, "uefi")
	}
	if a.SecureBoot {
		words = append(words, "secure")
	}
	return strings.Join(words, " ")
}

var (
	inOrder = controller(3, 6, 0) + drive(8, "ovf:/disk/a", 3, 0) + drive(9, "ovf:/disk/b", 3, 1)
	bFirst  = controller(3, 6, 0) + drive(8, "ovf:/disk/a", 3, 10) + drive(9, "ovf:/disk/b", 3, 2)
	efi     = `<vmw:Config vmw:key="firmware" vmw:value="efi"/>`
	secure  = `<vmw:Config vmw:key="bootOptions.efiSecureBootEnabled" vmw:value="true"/>`
)

var descriptions = map[string]struct{ document, want string }{
	"no hardware": {twoDisks(""), "a.vmdk:vmdk b.vmdk:vmdk"},
	"by unit":     {twoDisks(bFirst), "b.vmdk:vmdk a.vmdk:vmdk"},
	"by controller": {twoDisks(controller(3, 6, 1) + controller(4, 6, 0) + drive(8, "ovf:/disk/a", 3, 0) +
		drive(9, "ovf:/disk/b", 4, 5)), "b.vmdk:vmdk a.vmdk:vmdk"},
	"unattached": {twoDisks(controller(3, 6, 0) + drive(9, "ovf:/disk/b", 3, 1)), "b.vmdk:vmdk a.vmdk:vmdk"},
	"boot order": {twoDisks(inOrder + `<vmw:BootOrderSection vmw:instanceId="9" vmw:type="disk"/>`),
		"b.vmdk:vmdk a.vmdk:vmdk"},
	"hddOrder": {twoDisks(inOrder + `<vmw:ExtraConfig vmw:key="bios.hddOrder" vmw:value="scsi0:1"/>`),
		"b.vmdk:vmdk a.vmdk:vmdk"},
	"secure boot":    {twoDisks(secure + efi), "a.vmdk:vmdk b.vmdk:vmdk uefi secure"},
	"secure in vain": {twoDisks(secure), "a.vmdk:vmdk b.vmdk:vmdk"},
	"VirtualBox": {strings.NewReplacer("Item>", "StorageItem>", "rasd:", "sasd:", "ovf:/disk", "/disk").
		Replace(twoDisks(bFirst + `<vbox:Machine><Firmware type="EFI64"/></vbox:Machine>`)),
		"b.vmdk:vmdk a.vmdk:vmdk uefi"},
	"disk in a DVD drive": {twoDisks(strings.Replace(inOrder, ">17<", ">15<", 1)), "b.vmdk:vmdk a.vmdk"},
	"oVirt":               {oVirt, "system:qcow2 g/data:raw uefi secure"},
	"BOM":                 {"\ufeff" + twoDisks(bFirst), "b.vmdk:vmdk a.vmdk:vmdk"},
	"UTF-16":              {inUTF16("\ufeff"+twoDisks(bFirst), little), "b.vmdk:vmdk a.vmdk:vmdk"},
	"UTF-16BE":            {inUTF16("\ufeff"+twoDisks(bFirst), big), "b.vmdk:vmdk a.vmdk:vmdk"},
	"bare UTF-16":         {inUTF16(twoDisks(bFirst), big), "isn't UTF-8"},
	"padded":              {twoDisks(bFirst) + "\x00\x00", "b.vmdk:vmdk a.vmdk:vmdk"},
	"Latin-1":             {twoDisks("<Info>\xe4</Info>"), "isn't UTF-8"},
	"delta": {strings.Replace(twoDisks(""), `"b" `, `"b" ovf:parentRef="a" `, 1),
		"holds only the changes"},
	"two machines": {twoDisks("<VirtualSystem/>"), "describes 2 machines"},
	"too deep":     {twoDisks(strings.Repeat("<a>", maxDepth)), "exceeds the limits"},
	"too many":     {twoDisks(strings.Repeat("<a/>", maxElements)), "exceeds the limits"},
	"too large":    {twoDisks(strings.Repeat(" ", MaxDescription)), "larger than the limit"},
	"entity":       {`<!DOCTYPE a [<!ENTITY e SYSTEM "secret">]><a>&e;</a>`, "can't be read"},
}

func TestOVF(t *testing.T) {
	for name, c := range descriptions {
		a, err := ParseOVF([]byte(c.document))
		if err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v, want %s", name, err, c.want)
		} else if err == nil && summary(a) != c.want {
			t.Errorf("%s: %s, want %s", name, summary(a), c.want)
		}
	}
	a, _ := ParseOVF([]byte(twoDisks(bFirst)))
	for _, which := range []string{"2", "a.vmdk", "a"} {
		if n, err := a.Find(which); err != nil || a.Disks[n].Capacity != 2<<30 {
			t.Errorf("disk %s is %+v, %v", which, a.Disks[n], err)
		}
	}
	if _, err := a.Find("3"); err == nil || !strings.Contains(err.Error(), "1 (b.vmdk), 2 (a.vmdk)") {
		t.Error(err)
	}
}

func TestDisksAreThoseOfTheChosenDrives(t *testing.T) {
	const sizes = `<DeploymentOptionSection><Configuration id="s"/><Configuration id="l" default="true"/>
</DeploymentOptionSection>`
	in := func(size, item string) string {
		return strings.Replace(item, "<Item", `<Item configuration="`+size+`"`, 1)
	}
	a, b := drive(8, "ovf:/disk/a", 3, 0), drive(9, "ovf:/disk/b", 3, 1)
	for _, c := range [][2]string{
		{"", "1 2 3 "},
		{sizes + in("s", a) + in("l", b), `2 It is offered in 2 configurations, and gets the default, "l". The disk "e"`},
		{sizes + a + in("l", drive(8, "ovf:/disk/b", 3, 0)), "2 It is offered"},
		{a + drive(7, "ovf:/disk/e", 3, 1) + drive(9, "ovf:/disk/b", 3, 2), "1 3 2 "},
		{b + drive(7, "ovf:/disk/e", 3, 0), `1 3 The disk "a.vmdk" is in no drive, and is dropped. To keep its data, ` +
			"add a volume with the same source and disk = 2."},
		{a + b + drive(7, "ovf:/file/fc", 3, 2), "1 2 4 "},
		{a + drive(9, "ovf:/file/fb", 3, 1), "1 2 The"},
		{a + b + drive(7, "ovf:/disk/a", 3, 2), `2 1 2 Several drives use the disk "a.vmdk"`},
		{a + b + drive(7, "ovf:/disk/gone", 3, 2), "1 2 a device, whose disk isn't in the OVF"},
		{a + item(20, "ResourceSubType", "vmware.nvdimm.device", "HostResource", "ovf:/disk/b"),
			`1 The disk "b.vmdk" is the content of an NVDIMM`},
	} {
		document := strings.NewReplacer("</ovf:References>", `<File id="fc" href="c.vmdk"/></ovf:References>`,
			"</ovf:DiskSection>", `<Disk diskId="e" capacity="512"/></ovf:DiskSection>`).Replace(twoDisks(c[0]))
		all, err := ParseOVF([]byte(document))
		if err != nil {
			t.Fatal(err)
		}
		var got string
		for _, d := range all.Attached().Disks {
			got += fmt.Sprint(d.Number, " ")
		}
		if got += strings.Join(append(all.Dropped, all.Notes...), " "); !strings.HasPrefix(got, c[1]) {
			t.Errorf("%s: %s, want %s", c[0], got, c[1])
		}
	}
}

func TestNamesFollowTheEncodingOfTheirFile(t *testing.T) {
	a, err := ParseOVF([]byte(strings.NewReplacer("UTF-8", "windows-1250", "a.vmdk", "\xea.vmdk").Replace(twoDisks(""))))
	if err != nil || a.Disks[0].Name != "ę.vmdk" {
		t.Errorf("%+v, %v", a, err)
	}
	for name, descriptor := range map[string]string{
		"位.vmdk":    "#\nencoding=\"GBK\"\nRW 8 SPARSE \"\xce\xbb-s001.vmdk\"",
		"Büro.vmdk": "#\nencoding=\"windows-1252\"\nRW 8 SPARSE \"B\xfcro-s001.vmdk\"",
	} {
		_, err := SplitVMDK(name, descriptor, func(string) (Member, error) { return Member{}, nil })
		if err != nil || !IsSplit(descriptor) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// pack returns an OVA with a description and files of four bytes.
func pack(description string, names ...string) []byte {
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	for i, name := range append([]string{"x.ovf"}, names...) {
		content := "data"
		if i == 0 {
			content = description
		}
		_ = w.WriteHeader(&tar.Header{Name: name, Size: int64(len(content))})
		_, _ = w.Write([]byte(content))
	}
	_ = w.Close()
	return b.Bytes()
}

func TestFilesOfAnOVA(t *testing.T) {
	named := func(file string) string { return strings.Replace(twoDisks(""), `"a.vmdk"`, file, 1) }
	chunks := []string{"b.vmdk", "a.vmdk.000000000", "a.vmdk.000000001", "a.vmdk.000000002"}
	for want, ova := range map[string][]byte{
		"[my disk.vmdk]":                      pack(named(`"my%20disk.vmdk"`), "./my disk.vmdk", "b.vmdk"),
		"[100%25.vmdk]":                       pack(named(`"100%25.vmdk"`), "export/100%25.vmdk", "b.vmdk"),
		"[a.vmdk.000000000 a.vmdk.000000001]": pack(named(`"a.vmdk" chunkSize="4"`), chunks[:3]...),
		`"a.vmdk.000000001", which isn't`:     pack(twoDisks(""), slices.Delete(slices.Clone(chunks), 2, 3)...),
		`"a.vmdk.000000003", which isn't`:     pack(named(`"a.vmdk" size="13"`), chunks...),
		"is cut off":                          pack(named(`"a.vmdk" chunkSize="5"`), chunks...),
		`disk "a.vmdk", which isn't`:          pack(twoDisks(""), "b.vmdk"),
		"2 files that are called":             pack(twoDisks(""), "a.vmdk", "b.vmdk", "a.vmdk"),
		`"../a.vmdk", and no file outside`:    pack(named(`"../a.vmdk"`), "../a.vmdk", "b.vmdk"),
		`"https://h/a.vmdk", and no file`:     pack(named(`"https://h/a.vmdk"`), "b.vmdk"),
		"[c.vmdk]":                            pack("<broken", "c.vmdk", "tools.iso"),
		"OVF can't be read":                   pack("<broken", chunks...),
		"no OVF that says which disk boots":   pack("", chunks...),
	} {
		a, err := OVA(reader(ova))
		var names []string
		for i := 0; err == nil && i < len(a.Disks[0].Parts); i++ {
			names = append(names, a.Disks[0].Parts[i].Name)
		}
		if got := fmt.Sprint(names, err); !strings.Contains(got, want) {
			t.Errorf("%s, want %s", got, want)
		}
	}
}

// No description makes the reader panic, and the disks of an accepted one lie within the archive.
func FuzzOVF(f *testing.F) {
	for _, c := range descriptions {
		f.Add(c.document[:min(len(c.document), 8<<10)])
	}
	f.Fuzz(func(t *testing.T, description string) {
		ova := pack(description, "a.vmdk.000000000", "b.vmdk", "system")
		for _, content := range [][]byte{ova, []byte(description)} {
			a, err := OVA(reader(content))
			if err != nil {
				continue
			}
			for _, d := range a.Disks {
				outside := func(m Member) bool { return m.Offset+m.Size > int64(len(content)) }
				if d.Capacity < 0 || d.Capacity > MaxVirtual || slices.ContainsFunc(d.Parts, outside) ||
					d.Name != "" && len(d.Parts) == 0 {
					t.Errorf("%+v in %d bytes", d, len(content))
				}
			}
		}
	})
}
