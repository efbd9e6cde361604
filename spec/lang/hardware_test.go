package lang

import (
	"fmt"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/stack"
)

func TestFlavorAndImageAreCheckedTogether(t *testing.T) {
	const (
		fleet  = baseHeader + "scheduler {\npci_alias \"gpu\" {}\n}\n"
		blocks = "flavor \"f\" {\nvcpus = 4\nram = 512\ndisk = 1\n%s\n}\n" +
			"image \"i\" {\nsource = \"https://example.com/i\"\nproperties = {%s}\n}\n"
		guest = "instance \"a\" {\nflavor = flavor.f\nimage = image.i\n}\n"
		gpu   = `extra_specs = { "pci_passthrough:alias" = "gpu:1" }`
		smt   = `extra_specs = { "hw:cpu_thread_policy" = "require" }`
		pin   = `hw_cpu_policy = "dedicated"`
	)
	shared := mustLoad(t, oneFile(fleet+fmt.Sprintf(blocks, gpu, "")), Options{}).Spec
	catalog := countedCatalog{spec: stack.Catalog(shared)}
	mustLoad(t, oneFile(shopHeader+guest), catalog.options())
	for _, c := range []struct {
		rest, flavor, image, want string
		fails                     bool
	}{
		{fleet + guest, smt, pin, "", false},
		{fleet + guest, smt, "", "needs hw:cpu_policy", true},
		{fleet, smt, "", "needs hw:cpu_policy", false},
		{fleet + guest, smt + "\nmax_vcpus = 8", pin, "remove max_vcpus", true},
		{fleet + guest, "", `hw_mem_page_size = "large"`, "needs a flavor", false},
		{fleet + guest, `extra_specs = { "hw:cpu_cores" = 3 }`, "", "divide into hw:cpu_cores = 3", true},
		{baseHeader + guest, gpu, "", `no pci_alias "gpu"`, true},
		{shopHeader, gpu, "", "Only the host stack", true},
	} {
		_, diags := load(t, oneFile(c.rest+fmt.Sprintf(blocks, c.flavor, c.image)), catalog.options())
		if diags.HasErrors() != c.fails || (len(diags) == 0) != (c.want == "") ||
			!strings.Contains(diags.Error(), c.want) {
			t.Errorf("%s with %s: got %v, want %q", c.flavor, c.image, diags, c.want)
		}
	}
}

func TestCheckRefusesUnsortedCPUs(t *testing.T) {
	s := &spec.Spec{Hosts: []spec.Host{{Address: "host.a", URI: "sim://a"}}}
	s.Hosts[0].Hardware.DedicatedSet = []int{3, 1}
	if diags := Check(t.Context(), s, nil); !strings.Contains(diags.Error(), "this value of cpu_dedicated_set") {
		t.Error(diags)
	}
}
