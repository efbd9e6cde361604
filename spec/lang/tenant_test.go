package lang

import (
	"encoding/json"
	"errors"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/stack"
)

const (
	shopHeader = "novaplan { stack = \"shop\" }\n"
	baseHeader = "novaplan { stack = \"base\" }\nhost \"h\" { uri = \"sim://h\" }\n" +
		"flavor \"own\" {\nvcpus = 1\nram = 512\n}\n"
	tenantJSON = `{"novaplan": {"stack": "shop"}, "instance": {"web": {"flavor": "${flavor[lower(\"LARGE\")]}",
		"image": "${image.debian}", "pool": "${pool.fast}"}}}`
)

func oneFile(text string) map[string]string { return map[string]string{"f.np.hcl": text} }

func stackFiles(t testing.TB, name string) map[string]string {
	t.Helper()
	src, err := os.ReadFile("testdata/stacks/" + name + SpecSuffix)
	if err != nil {
		t.Fatal(err)
	}
	return oneFile(string(src))
}

// countedCatalog is an Options.Catalog that counts its calls.
type countedCatalog struct {
	spec  *spec.Spec
	err   error
	calls int
}

func (c *countedCatalog) get() (*spec.Spec, error) {
	c.calls++
	return c.spec, c.err
}

func (c *countedCatalog) options() Options { return Options{Catalog: c.get} }

// fleetCatalog returns what the host stack base and the tenants lab and shop share.
func fleetCatalog(t testing.TB) *countedCatalog {
	whole := mustLoad(t, stackFiles(t, "base"), Options{}).Spec
	for _, text := range []string{
		"novaplan { stack = \"lab\" }\nimage \"tools\" {\nsource = \"https://lab.example/t\"\nshared = true\n}\n",
		shopHeader + "image \"gone\" {\nsource = \"https://shop.example/g\"\nshared = true\n}\n",
	} {
		c := countedCatalog{spec: stack.Catalog(whole)}
		whole = stack.Replace(whole, mustLoad(t, oneFile(text), c.options()).Spec)
	}
	return &countedCatalog{spec: stack.Catalog(whole)}
}

func TestQuotasAndSharing(t *testing.T) {
	c := &countedCatalog{err: errors.New("not needed")}
	s := mustLoad(t, stackFiles(t, "base"), c.options()).Spec
	got := map[string]map[spec.Resource]int64{}
	for _, q := range s.Quotas {
		got[q.Stack] = q.Limits
	}
	if diff := cmp.Diff(map[string]map[spec.Resource]int64{
		"shop": {"instances": 0, "ram": 2048, "disk": 100 << 10}, "lab": {"vcpus": 2, "volumes": 7},
		"ops": {"volumes": 7},
	}, got); diff != "" {
		t.Errorf("quotas (-want +got):\n%s", diff)
	}
	if s.Zones[0].Sharing != spec.Private || s.Zones[1].Sharing != spec.Shared || s.Flavors[0].Sharing != "" {
		t.Errorf("%+v, %+v", s.Zones, s.Flavors)
	}
}

func TestTenant(t *testing.T) {
	c := fleetCatalog(t)
	f := mustLoad(t, stackFiles(t, "shop"), c.options())
	golden(t, "testdata/stacks/shop.golden", specJSON(t, f)+f.Graph().DOT())
	if c.calls != 1 || f.Catalog() != c.spec || !reflect.DeepEqual(c.spec, fleetCatalog(t).spec) {
		t.Errorf("the catalog was changed, or fetched %d times", c.calls)
	}
	if at := f.Locate("shop/instance.web[1]", "image"); at == nil || at.Start.Line != 29 {
		t.Errorf("the image of web is at %v", at)
	}
	for _, other := range []spec.Address{"flavor.small", "flavor.large", "lab/instance.web"} {
		if at := f.Locate(other, ""); at != nil {
			t.Errorf("%s of another stack is at %v", other, at)
		}
	}
	web := mustLoad(t, map[string]string{"f.np.json": tenantJSON}, c.options()).Spec.Instances[0]
	if web.Address != "shop/instance.web" || web.Flavor != "flavor.large" {
		t.Errorf("from JSON: %+v", web)
	}
}

func TestMistakesOfATenant(t *testing.T) {
	golden(t, "testdata/stacks/mistakes.golden",
		diagnosticsText(load(t, stackFiles(t, "mistakes"), fleetCatalog(t).options())))
}

// checkOutputs compares the outputs of f, as loaded and as saved, with want.
func checkOutputs(t *testing.T, f *Folder, decided map[spec.Address]Decided, want ...string) {
	t.Helper()
	var saved SavedOutputs
	raw, err := json.Marshal(f.SaveOutputs())
	if err := errors.Join(err, json.Unmarshal(raw, &saved)); err != nil {
		t.Fatal(err)
	}
	restored, err := RestoreOutputs(t.Context(), f.Dir, f.Spec, saved)
	if err != nil {
		t.Fatal(err)
	}
	for name, f := range map[string]*Folder{"loaded": f, "restored": restored} {
		values, diags := f.Outputs(decided)
		var got []string
		for _, v := range values {
			got = append(got, string(v.JSON))
		}
		if len(diags) > 0 || !slices.Equal(got, want) {
			t.Errorf("%s: %v, %v", name, got, diags)
		}
	}
}

func TestOutputsOfATenant(t *testing.T) {
	checkOutputs(t, mustLoad(t, stackFiles(t, "shop"), fleetCatalog(t).options()), map[spec.Address]Decided{
		"shop/instance.db":     {Host: `host.kvm["a"]`},
		"shop/instance.web[0]": {Host: `host.kvm["a"]`},
		"shop/instance.web[1]": {Host: `host.kvm["b"]`},
	}, `["large","small"]`, `["a","b"]`, `["shop/instance.db","az-1",4096,"10.0.0.0/24"]`)
}

func TestHostStackBorrowsFromTenants(t *testing.T) {
	for _, image := range []string{"image.tools", `image[lower("TOOLS")]`, "local.image", `[image.tools][0]`} {
		c := fleetCatalog(t)
		text := baseHeader + "image \"own\" { source = \"/own\" }\nlocals { a = image.own.name }\n" +
			"instance \"i\" {\ncount = 2\nflavor = flavor.own\nimage = " + image + "\n}\n" +
			"output \"a\" { value = keys(image) }\noutput \"b\" { value = instance.i[1].image.address }\n" +
			"output \"c\" { value = [for n in [\"own\", \"tools\"] : image[n].name] }\n"
		if image == "local.image" {
			text += "locals { image = image.tools }\n"
		}
		f := mustLoad(t, oneFile(text), c.options())
		if s := f.Spec; s.Tenant || len(s.Images) != 1 || s.Instances[1].Image != "lab/image.tools" || c.calls != 1 {
			t.Errorf("%s: %+v, after %d calls", image, s, c.calls)
		}
		checkOutputs(t, f, nil, `["own"]`, `"lab/image.tools"`, `["own","tools"]`)
	}
}

func TestCatalogIsFetchedOnlyIfNeeded(t *testing.T) {
	for text, want := range map[string]int{
		baseHeader + "locals { a = [flavor[lower(\"OWN\")], keys(flavor)] }": 0,
		baseHeader + "locals { a = [zone.typo, volume.typo] }":               0,
		baseHeader + "locals { a = [flavor.typo, image.typo] }":              1,
		"zone \"z\" {}":                   0,
		"novaplan { stack = \"base\" }\n": 1,
	} {
		c := fleetCatalog(t)
		f, diags := load(t, oneFile(text), c.options())
		plain, plainDiags := load(t, oneFile(text), Options{})
		if c.calls != want || specJSON(t, f) != specJSON(t, plain) || len(diags) != len(plainDiags) {
			t.Errorf("%d calls and %v for\n%s", c.calls, diags, text)
		}
	}
}

func TestReferencesThatFindNothing(t *testing.T) {
	const (
		uses    = "locals {\na = flavor.small\nb = image[lower(\"X\")]\n}\n"
		unknown = "The fleet's shared blocks aren't known, "
	)
	known, none := fleetCatalog(t).spec, (*spec.Spec)(nil)
	for _, tc := range []struct {
		text    string
		catalog countedCatalog
		want    string
	}{
		{shopHeader + uses, countedCatalog{spec: none}, unknown + "Unknown flavor, Invalid index"},
		{shopHeader + "locals { b = image[lower(\"X\")] }", countedCatalog{}, unknown + "Invalid index"},
		{shopHeader + "locals { a = volume.v }", countedCatalog{}, "Unknown volume"},
		{shopHeader + uses, countedCatalog{err: errors.New("down")}, "The fleet's shared blocks can't be read"},
		{shopHeader + "locals { a = image.gone }", countedCatalog{spec: known}, "Unknown image"},
		{baseHeader + uses, countedCatalog{spec: known}, "Unknown flavor, Invalid index"},
		{uses, countedCatalog{spec: known}, "The stack has no name, Unknown flavor, Invalid index"},
		{shopHeader + "host \"h\" { uri = \"sim://h\" }\n" + uses, countedCatalog{spec: known},
			"Block of the host stack, Unknown flavor, Invalid index"},
		{shopHeader + "network \"own\" {\nphysical_network = \"shop\"\nopenvswitch = true\n}",
			countedCatalog{spec: known}, "Invalid value for openvswitch"},
		{shopHeader + "network \"own\" { physical_network = \"shop\" }\ninstance \"a\" {\nflavor = flavor.large\n" +
			"image = image.debian\npool = pool.fast\nnic {\nnetwork = network.own\nvlan = 5\n}\n}",
			countedCatalog{spec: known}, "Invalid value for vlan"},
		{"novaplan { stack = \"a.b\" }\n" + uses, countedCatalog{spec: known}, "Invalid value for stack"},
		{"novaplan { stack = server_group.g.name }\nserver_group \"g\" { policy = \"affinity\" }",
			countedCatalog{spec: known}, "Invalid value for stack"},
	} {
		_, diags := load(t, oneFile(tc.text), tc.catalog.options())
		var got []string
		for _, d := range diags {
			got = append(got, d.Summary)
		}
		if strings.Join(got, ", ") != tc.want || tc.catalog.calls > 1 {
			t.Errorf("%q after %d calls, want %s, for\n%s", got, tc.catalog.calls, tc.want, tc.text)
		}
	}
}

func TestEqualBodiesOfATenant(t *testing.T) {
	for flavor, failing := range map[string]bool{"large": false, "small": true} {
		text := shopHeader
		for _, label := range "abcdefghijklmnopqrst" { // Small files are parsed as a whole.
			text += "instance \"" + string(label) + "\" {\n  flavor = flavor." + flavor +
				"\n  image = image.debian\n  pool = pool.fast\n}\n"
		}
		c := fleetCatalog(t)
		f, diags := load(t, oneFile(text), c.options())
		reused := f.ev.kinds["instance"].byLabel["b"].original != nil
		if diags.HasErrors() != failing || reused == failing || c.calls != 1 ||
			f.Spec.Instances[1].Address != "shop/instance.b" {
			t.Errorf("%s: %v, reused: %t, after %d calls", flavor, diags, reused, c.calls)
		}
	}
}
