package lang

import (
	"slices"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/stack"
)

const roomyFlavor = `flavor "roomy" {
  vcpus       = 2
  ram         = "2GiB"
  disk        = 10
  swap        = 512
  max_vcpus   = 4
  max_ram     = "8GiB"
  extra_specs = { "hw:cpu_mode" = "host-passthrough" }
}
`

func sized(label, body string) string {
	return "instance \"" + label + "\" {\nimage = image.os\n" + body + "\n}\n"
}

func TestInstancesOfEqualSizeShareAFlavor(t *testing.T) {
	const two = "vcpus = 2\nram = \"2GiB\""
	f := mustLoad(t, map[string]string{
		"a.np.hcl": baseSpec + sized("a", two) + sized("b", two) +
			sized("c", "count = 10000\nvcpus = 2\nram = 2048\ndisk = count.index % 2 == 0 ? null : 20") +
			sized("d", "flavor = flavor.small\nram = null") + sized("e", "flavor = flavor.small\nram = 1536") +
			"module \"m\" {\nsource = \"./m\"\nfor_each = { x = 2, y = 3 }\nn = each.value\nbase = flavor.small\n}\n" +
			`output "o" { value = [instance.e.flavor.ram, instance.e.flavor.disk, keys(flavor)] }`,
		"m/m.np.hcl": "variable \"n\" {}\nvariable \"base\" {}\n" +
			"instance \"i\" {\nflavor = var.base\nvcpus = var.n\n}\n",
	}, Options{})
	var names []string
	for _, flavor := range f.Spec.Flavors {
		names = append(names, flavor.Name)
	}
	want := "small 1vcpu+1536MiB+10GiB 2vcpu+1GiB+10GiB 2vcpu+2GiB 2vcpu+2GiB+20GiB 3vcpu+1GiB+10GiB"
	if got := strings.Join(names, " "); got != want {
		t.Errorf("the flavors are %s, want %s", got, want)
	}
	index := spec.NewIndex(f.Spec)
	for a, want := range map[spec.Address]string{
		"instance.b": "2vcpu+2GiB", "instance.c[1]": "2vcpu+2GiB+20GiB", "instance.c[2]": "2vcpu+2GiB",
		"instance.d": "small", `module.m["y"].instance.i`: "3vcpu+1GiB+10GiB",
	} {
		if got := index.Instances[a].Flavor; got != spec.NewAddress("flavor", want) {
			t.Errorf("%s has %s, want %s", a, got, want)
		}
	}
	if shared := stack.Catalog(f.Spec).Flavors; len(shared) != 1 {
		t.Errorf("tenants see %+v", shared)
	}
	checkOutputs(t, f, nil, `[1536,10,["small"]]`)
}

func TestOwnSizeKeepsTheRestOfItsFlavor(t *testing.T) {
	s := mustLoad(t, oneFile(baseSpec+roomyFlavor+sized("a", "flavor = flavor.roomy\nram = \"4GiB\"")+
		sized("b", "flavor = flavor.roomy\nvcpus = 6")+
		sized("c", "vcpus = 2\nram = \"4GiB\"\ndisk = 10")), Options{}).Spec
	index := spec.NewIndex(s)
	a, b, c := index.Flavors[s.Instances[0].Flavor], index.Flavors[s.Instances[1].Flavor], s.Instances[2].Flavor
	if a.VCPUs != 2 || a.RAM != 4096 || a.Swap != 512 || a.MaxRAM != 8192 || a.CPUChoice() != "host-passthrough" {
		t.Errorf("a has %+v", a)
	}
	if b.VCPUs != 6 || b.MaxVCPUs != 0 || b.MaxRAM != 8192 {
		t.Errorf("b has %+v", b)
	}
	if !index.IsOwnResize("flavor.roomy", a.Address) || index.IsOwnResize(a.Address, c) {
		t.Errorf("%s is like %s, or unlike its flavor", a.Address, c)
	}
	if index.FlavorOfGuest("instance.a", `flavor["1vcpu+1GiB"]`) != a ||
		index.FlavorOfGuest("instance.a", "flavor.x") != nil {
		t.Error("the block's flavor must stand in for a derived one that is gone, and for no other")
	}
}

func TestMistakesInAnOwnSize(t *testing.T) {
	checkCases(t, func(s string) string { return sized("a", s) }, []valueCase{
		{"", `error instance.a has no size. Add, for example, vcpus = 2 and ram = "2GiB"`},
		{"vcpus = 2", "error has no ram"},
		{"ram = 2048\nvcpus = null", "error has no vcpus"},
		{"vcpus = 0\nram = 2048", "error from 1 to 4096"},
		{"vcpus = 1\nram = \"2GB\"", "error write 2GiB"},
		{"vcpus = 1\nram = 4", `warning Write "4GiB"`},
		{"vcpus = 1\nram = \"16,384\"", "error separator of thousands: write 16384."},
		{"vcpus = 1\nram = \"1 024 GiB\"", "error write 1024GiB."},
		{"flavor = flavor.small\nmemory = 1", "error Did you mean ram?"},
		{"flavor = flavor.small\ncores = 1", "error Did you mean vcpus?"},
		{"flavor = flavor.small\nssh_keys = []", "error Did you mean keypair?"},
		{"flavor = flavor.small\nonboot = true", "error Did you mean autostart?"},
		{"flavor = flavor.small\nkeypair_user = \"root@db\"", "error can't be the name of a user"},
		{"flavor = flavor.small\nmax_ram = 1", "error belongs into a flavor block"},
		{"flavor = flavor.small\nlifecycle { ignore_changes = [ram] }", "error Write flavor in place of ram"},
	})
	checkCases(t, func(s string) string { return s }, []valueCase{
		{"instance \"a\" {\nvcpus = 1\nram = 512\n}", `error such as disk = "20GiB"`},
		{sized("a", "vcpus = 1\nram = 512") + `output "o" { value = instance.a.ram }`, "error Write .flavor.ram"},
		{sized("a", "vcpus = 1\nram = 512") + "flavor \"1vcpu+512MiB\" {\nvcpus = 1\nram = 512\n}", ""},
		{sized("a", "vcpus = 1\nram = 512") + "flavor \"1vcpu+512MiB\" {\nvcpus = 8\nram = 512\n}", "error Reserved"},
		{sized("a", "vcpus = 1\nram = 512") + "flavor \"x\" {\nname = \"1vcpu+512MiB\"\nvcpus = 1\nram = 512\n}",
			"error Reserved"},
		{"flavor \"x\" {\nname = \"1vcpu+512MiB\"\nvcpus = 1\nram = 512\n}", ""},
	})
	f, diags := load(t, oneFile("image \"os\" {\nsource = \"/os.qcow2\"\nmin_ram = 1024\n}\n"+
		sized("a", "count = 9\nvcpus = 1\nram = 512")), Options{})
	if got := diagnosticsText(f, diags); len(diags) != 1 || !strings.Contains(got, "9: ram = 512") ||
		!strings.Contains(got, "this instance has 512 MiB") {
		t.Error(got)
	}
}

func TestOwnSizeOfATenant(t *testing.T) {
	fleet := mustLoad(t, oneFile(baseSpec+roomyFlavor+"image \"web\" { source = \"https://example.org/os.qcow2\" }\n"+
		"scheduler {\npci_alias \"gpu\" { vendor_id = \"10de\" }\n}\n"+
		"flavor \"gpu\" {\nvcpus = 1\nram = 512\nextra_specs = { \"pci_passthrough:alias\" = \"gpu:1\" }\n}\n"),
		Options{})
	opts := Options{Catalog: func() (*spec.Spec, error) { return stack.Catalog(fleet.Spec), nil }}
	const shop = "novaplan { stack = \"shop\" }\n"
	s := mustLoad(t, oneFile(shop+sized("a", "flavor = flavor.roomy\nram = 4096")), opts).Spec
	if f := s.Flavors[0]; f.Address.Tenant() != "shop" || f.Address != s.Instances[0].Flavor || f.Swap != 512 {
		t.Errorf("the flavor is %+v", f)
	}
	f, diags := load(t, oneFile(shop+sized("a", "flavor = flavor.gpu\nram = 4096")), opts)
	if got := diagnosticsText(f, diags); len(diags) != 1 || !strings.Contains(got, "Remove vcpus, ram and disk") {
		t.Error(got)
	}
	s.Flavors = slices.Clone(s.Flavors)
	s.Flavors[0].ExtraSpecs = nil
	if !Check(t.Context(), s, stack.Catalog(fleet.Spec)).HasErrors() {
		t.Error("Check accepts a derived flavor that isn't what its address says")
	}
}
