package firstspec_test

import (
	"context"
	"flag"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/novaplan/novaplan/cmd/novaplan/internal/firstspec"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/domainxml"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/foundxml"
	"github.com/novaplan/novaplan/reconcile/observe/discover"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/lang"
)

var update = flag.Bool("update", false, "rewrite the golden files")

// host has domains that are given as XML. Its disks are 2 GiB large, and /srv/vms is the same on every host.
type host struct {
	hypervisor.Host
	name    string
	domains []string
}

type driver map[string]*host

func (d driver) Open(_ context.Context, t hypervisor.Target) (hypervisor.Host, error) {
	return d[t.Name], nil
}

func (h *host) Close() error { return nil }

func (h *host) HostInfo(context.Context) (hypervisor.HostInfo, error) {
	return hypervisor.HostInfo{
		Hostname: h.name, Arch: "x86_64", CPUs: 32, MemoryMiB: 128 << 10, CPUModel: "EPYC", VirtTypes: []string{"kvm"},
		HypervisorVersion: 7002000, LibvirtVersion: 9000000,
	}, nil
}

func (h *host) GetClaim(context.Context) (hypervisor.Claim, error) {
	return hypervisor.Claim{}, hypervisor.ErrNotFound
}

func (h *host) Networks(context.Context) ([]hypervisor.Network, error) {
	return []hypervisor.Network{
		{Kind: hypervisor.NetworkBridge, Name: "br0", Active: true},
		{Kind: hypervisor.NetworkBridge, Name: "virbr0", Active: true},
		{Kind: hypervisor.NetworkLibvirt, Name: "default", Active: true},
	}, nil
}

func (h *host) SurveyPools(context.Context) ([]hypervisor.FoundPool, error) {
	return []hypervisor.FoundPool{
		{Name: "default", Path: "/var/lib/libvirt/images"}, {Name: "vms", Path: "/srv/vms"},
	}, nil
}

func (h *host) SurveyFolder(_ context.Context, dir string) ([]hypervisor.FoundFile, error) {
	name := h.name + ".qcow2"
	if dir == "/srv/vms" {
		name = "noble-server-cloudimg-amd64.img"
	}
	volume := hypervisor.Volume{Name: name, Path: path.Join(dir, name), Format: "qcow2"}
	return []hypervisor.FoundFile{{Volume: volume, Changed: time.Unix(1, 0)}}, nil
}

func (h *host) ListDomains(context.Context) (domains []hypervisor.Domain, _ error) {
	powers := []hypervisor.Power{
		hypervisor.PowerRunning, hypervisor.PowerRunning, hypervisor.PowerOff, hypervisor.PowerRunning,
		hypervisor.PowerPaused, hypervisor.PowerRunning, hypervisor.PowerSaved,
	}
	for i, text := range h.domains {
		d, err := domainxml.Decode(text)
		if err != nil {
			return nil, err
		}
		domains = append(domains, hypervisor.Domain{
			UUID: d.UUID, Name: d.Name, Power: powers[i%len(powers)], Persistent: true, VCPUs: d.VCPUs,
			MemoryMiB: d.MemoryMiB, Disks: d.Paths(), MACs: d.MACs, Plugs: d.Plugs,
		})
	}
	return domains, nil
}

func (h *host) InspectDomain(_ context.Context, uuid string) (hypervisor.Found, error) {
	found, err := foundxml.Describe(h.domains[slices.IndexFunc(h.domains, func(text string) bool {
		return strings.Contains(text, uuid)
	})])
	for i := range found.Disks {
		found.Disks[i].Bytes = 2 << 30
		if found.Disks[i].Path == "" {
			found.Disks[i].Path = "/srv/vms/volume.qcow2"
		}
	}
	return found, err
}

func (h *host) SampleFile(context.Context, string) (string, error) { return "", hypervisor.ErrNotFound }

func (h *host) CheckArrival(context.Context, hypervisor.Arrival) ([]hypervisor.Obstacle, error) {
	return nil, nil
}

func look(t *testing.T, hosts ...*host) *discover.Fleet {
	d := driver{}
	var targets []hypervisor.Target
	for _, h := range hosts {
		d[h.name] = h
		targets = append(targets, hypervisor.Target{Name: h.name, URI: "qemu+ssh://" + h.name + "/system"})
	}
	fleet, err := discover.Look(t.Context(), d, targets)
	if err != nil || len(fleet.Silent) > 0 {
		t.Fatal(err, fleet.Silent[0].Err)
	}
	return fleet
}

// load writes files into dir, and fails unless they are formatted and the folder has no diagnostic.
func load(t *testing.T, dir string, files ...firstspec.File) *spec.Spec {
	t.Helper()
	for _, file := range files {
		if formatted, _ := lang.Format(file.Name, file.Text); string(formatted) != string(file.Text) {
			t.Errorf("fmt would change %s:\n%s", file.Name, formatted)
		}
		must(t, os.WriteFile(filepath.Join(dir, file.Name), file.Text, 0o644))
	}
	folder, diags := lang.Load(t.Context(), dir, lang.Options{})
	for _, diag := range diags {
		t.Error(diag)
	}
	return folder.Spec
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func golden(t *testing.T, name string, draft *firstspec.Draft) {
	t.Helper()
	var got string
	for _, file := range draft.Files {
		got += "-- " + file.Name + " --\n" + string(file.Text)
	}
	got += "-- warnings --\n" + strings.Join(append(draft.Warnings, ""), "\n")
	name = filepath.Join("testdata", name+".golden")
	if *update {
		must(t, os.WriteFile(name, []byte(got), 0o644))
	}
	want, err := os.ReadFile(name)
	must(t, err)
	if diff := cmp.Diff(string(want), got); diff != "" {
		t.Errorf("%s (-want +got):\n%s", name, diff)
	}
}

func TestSamples(t *testing.T) {
	hosts := []*host{{name: "kvm1.fra.example.org"}, {name: "kvm2.fra.example.org"}, {name: "kvm3.ams.example.org"}}
	files, _ := filepath.Glob("../../../../reconcile/hypervisor/libvirt/domainxml/testdata/found/*.xml")
	for i, file := range files {
		text, err := os.ReadFile(file)
		must(t, err)
		hosts[i%3].domains = append(hosts[i%3].domains, string(text))
	}
	draft, err := firstspec.New(look(t, hosts...), firstspec.Choices{})
	must(t, err)
	golden(t, "samples", draft)
	s := load(t, t.TempDir(), draft.Files...)
	if len(s.Instances) != len(draft.Adoptions) || len(s.Instances)+len(draft.LeftAlone) != 25 {
		t.Errorf("%d instances for 25 domains; left alone: %q", len(s.Instances), draft.LeftAlone)
	}
}

func TestStarters(t *testing.T) {
	const key = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIB/st0jfhbVU+O8d8f7Q9ZgaF5DEdgoISdGRq3Fj9MPd me"
	draft, err := firstspec.New(look(t, &host{name: "kvm1"}), firstspec.Choices{PublicKey: key, KeyFile: "me.pub"})
	must(t, err)
	golden(t, "starter", draft)
	simulated, err := firstspec.Simulated(firstspec.Appliances{})
	must(t, err)
	for _, d := range []*firstspec.Draft{draft, simulated} {
		if s := load(t, t.TempDir(), d.Files...); len(s.Instances) == 0 || s.Instances[0].Address.Block() != d.Created {
			t.Errorf("%s is missing", d.Created)
		}
	}
}

func domain(n int, name, dir, devices string) string {
	return fmt.Sprintf(`<domain><name>%s</name><uuid>00000000-0000-4000-8000-%012d</uuid><title>a&#10;}&#155;</title>
<memory unit='MiB'>512</memory><vcpu>1</vcpu><devices>
<disk type='file'><source file='%s/%[2]d'/><target dev='vda'/></disk>
%[4]s</devices></domain>`, name, n, dir, devices)
}

func bridge(n int, name string) string {
	return fmt.Sprintf("<interface type='bridge'><mac address='52:54:00:00:00:%02d'/><source bridge='%s'/></interface>",
		n, name)
}

func TestOddNames(t *testing.T) {
	h := &host{name: "kvm1"}
	for i, name := range []string{
		"a b", "A_B", "a.b", "1st", "сервер", "-", `"${x}`, "x&#10;y", strings.Repeat("long", 40), "first",
	} {
		h.domains = append(h.domains, domain(i, name, `/a"${b}`, bridge(i, "br.10")))
	}
	draft, err := firstspec.New(look(t, h), firstspec.Choices{})
	must(t, err)
	if s := load(t, t.TempDir(), draft.Files...); len(s.Instances) != len(h.domains) {
		t.Errorf("%d instances:\n%s", len(s.Instances), draft.Files[1].Text)
	}
}

const existing = `host "kvm" {
  for_each        = toset(["kvm1", "kvm2"])
  uri             = "qemu+ssh://${each.key}/system"
  bridge_mappings = { lan = "br0" }
}
network "lan" {
  physical_network = "lan"
  cidr             = "10.0.0.0/24"
}
image "linux" { source = "https://example.org/linux.qcow2" }
flavor "tiny" {
  vcpus = 1
  ram   = "512MiB"
  disk  = "2GiB"
}
instance "web" {
  flavor = flavor.tiny
  image  = image.linux
}
instance "old" {
  adopt { uuid = "00000000-0000-4000-8000-000000000001" }
  flavor = flavor.tiny
}
`

func TestAdd(t *testing.T) {
	const images = "/var/lib/libvirt/images"
	fleet := look(t, &host{name: "kvm1", domains: []string{
		domain(1, "old", images, ""), domain(2, "web", images, bridge(1, "br0")+bridge(2, "br0")),
		domain(3, "unwanted", images, ""), domain(4, "db", "/srv/vms", bridge(3, "br7")),
	}}, &host{name: "kvm2", domains: []string{domain(5, "i-2-3-VM", images, "")}})
	for name, text := range map[string]string{
		"add": existing, // Its instance names no pool, so none can be added.
		"add-pool": strings.Replace(existing, "image  = image.linux", "image  = image.linux\n  pool   = pool.a", 1) +
			"pool \"a\" { path = \"/a\" }\npool \"vms\" { path = \"/b\" }\n",
	} {
		dir := t.TempDir()
		s := load(t, dir, firstspec.File{Name: "fleet.np.hcl", Text: []byte(text)})
		draft, err := firstspec.Add(fleet, firstspec.Folder{Spec: s, File: "adopted.np.hcl"},
			func(g *discover.Guest) bool { return g.Domain.Name != "unwanted" })
		must(t, err)
		golden(t, name, draft)
		if s := load(t, dir, draft.Files...); len(s.Instances) != 4 {
			t.Errorf("%s: %d instances, want 4", name, len(s.Instances))
		}
	}
}

func TestMemoryIsOvercommittedOnlyWhereItIsAlready(t *testing.T) {
	fleet := look(t, &host{name: "empty"}, &host{name: "full"})
	stamped := hypervisor.Domain{MemoryMiB: 200 << 10, Stamp: &hypervisor.Stamp{Cluster: "another"}}
	fleet.Hosts[1].Guests = []*discover.Guest{{Host: fleet.Hosts[1], Domain: stamped}}
	draft, err := firstspec.New(fleet, firstspec.Choices{})
	must(t, err)
	hosts := load(t, t.TempDir(), draft.Files...).Hosts
	for i, want := range []float64{1, 1.67} {
		if h := hosts[i]; h.Ratios.RAM != want || h.ReservedMemory != 8<<10 {
			t.Errorf("%s: ratio %g, %d MiB reserved", h.Name, h.Ratios.RAM, h.ReservedMemory)
		}
	}
}

func (driver) SumCopies(int64, []hypervisor.OpenCopy, hypervisor.Summed) ([]hypervisor.PieceSum, error) {
	return nil, nil
}

func (driver) OpenCopies(int64, []hypervisor.OpenCopy) io.ReaderAt { return nil }

func (driver) MergeCopies(
	context.Context, int64, []hypervisor.StoredCopy, hypervisor.Bookmarks, func([]byte, int64) error,
) error {
	return hypervisor.ErrUnsupported
}
