package foundxml_test

import (
	"crypto/sha256"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/domainxml"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/foundxml"
)

func readFile(t testing.TB, name string) string {
	t.Helper()
	text, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// Records hold digests and documents, so another digest makes every adopted guest look edited. A line of pinned.txt
// has a domain, its digest, and checksums of its document and of editAll's result. Change it only with its domain.
func TestStoredOutputsArePinned(t *testing.T) {
	for want := range strings.Lines(readFile(t, "testdata/pinned.txt")) {
		file := strings.Fields(want)[0]
		text := readFile(t, file)
		found := describe(t, text)
		got := fmt.Sprintf("%s %s %.6x %.6x\n", file, found.Digest,
			sha256.Sum256([]byte(unpack(t, found.Document))), sha256.Sum256([]byte(editAll(t, text))))
		if got != want {
			t.Errorf("\n got %swant %s", got, want)
		}
		if digest := foundxml.Digest(text); digest != found.Digest {
			t.Errorf("%s is listed with the digest %s, and described with %s", file, digest, found.Digest)
		}
	}
}

// editAll migrates a domain, resizes it and moves its disks.
func editAll(t *testing.T, text string) string {
	t.Helper()
	must := func(text string, err error) string {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return text
	}
	was, err := domainxml.Decode(text)
	must("", err)
	def := hypervisor.Definition{UUID: was.UUID, VCPUs: 7, MemoryMiB: 777, Stamp: hypervisor.Stamp{Generation: 9}}
	for _, mac := range was.MACs {
		def.NICs = append(def.NICs, hypervisor.NIC{MAC: mac, Kind: hypervisor.NetworkBridge, Source: "br9", MTU: 9000})
	}
	for _, disk := range describe(t, text).Disks {
		if disk.Path != "" && !disk.Block {
			def.Renames = append(def.Renames, hypervisor.DiskRename{From: disk.Path, To: "/new/" + disk.Target})
		}
	}
	text = must(domainxml.DropGeneratedLabels(text, ""))
	text = must(domainxml.Retarget(text, def.Stamp, def.NICs, def.Renames))
	def.Renames = nil
	text = must(domainxml.Amend(text, def))
	return must(domainxml.Repoint(text, map[string]string{"vda": "/last/a&b"}))
}

func TestForeignContentIsKept(t *testing.T) {
	text := readFile(t, "testdata/odd.xml")
	got := editAll(t, unpack(t, describe(t, text).Document))
	for _, want := range []string{
		text[:strings.Index(text, "<stamp ")], "<!-- uplink -->", "<future a='1' />", "<future><part/></future >",
		text[strings.Index(text, "<q:commandline>"):],
	} {
		if !strings.Contains(got, want) {
			t.Errorf("%s\nis missing from\n%s", want, got)
		}
	}
}

// Hosts hold the aliases of patched devices, and a device with another alias would be replaced.
func TestPatchAliasIsPinned(t *testing.T) {
	got, err := domainxml.Patch("<domain><devices/></domain>", hypervisor.Definition{
		Patch: []hypervisor.XMLEdit{{Add: "/domain/devices", XML: " <disk type='file'> <!-- x --></disk>\n"}},
	})
	if want := `"ua-np-patch-disk-68e7682c5e33"`; !strings.Contains(got, want) {
		t.Errorf("no %s in %s (%v)", want, got, err)
	}
}

// A listing computes the digest of each adopted guest.
func BenchmarkDigest(b *testing.B) {
	text := samples(b)["win11-tpm"]
	b.ReportAllocs()
	for b.Loop() {
		foundxml.Digest(text)
	}
}
