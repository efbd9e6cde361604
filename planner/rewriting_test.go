package planner

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/novaplan/novaplan/cluster/seal"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/test/tooltest/property"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/lang"
)

// spellings lists equivalent ways to write one thing. The first is the canonical one.
type spellings []string

var (
	oneGiB   = spellings{`"1GiB"`, `"1024MiB"`, `"1 GiB"`, `1024`}
	tenGiB   = spellings{`"10GiB"`, `10`, `"10240MiB"`, `"10 GiB"`}
	poolPath = spellings{`"/p"`, `"/p/"`, `"//p"`, `"/srv/../p"`}
	subnet   = spellings{`"fd00::/64"`, `"fd00:0::/64"`, `"FD00::/64"`, `"fd00:0:0:0::/64"`}
	gateway  = spellings{`"fd00::1"`, `"fd00:0::1"`, `"FD00::0001"`}
	fixed    = spellings{`"fd00::1%d"`, `"fd00:0::1%d"`, `"FD00::001%d"`}
	mac      = spellings{`"52:54:00:ab:cd:0%d"`, `"52:54:00:AB:CD:0%d"`, `"52-54-00-ab-cd-0%d"`}
	key      = spellings{`"ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIGhlbGxvIGhlbGxvIGhlbGxvIGhlbGxvIGhlbGxvIGhlbA ops"`,
		`"ssh-ed25519  AAAAC3NzaC1lZDI1NTE5AAAAIGhlbGxvIGhlbGxvIGhlbGxvIGhlbGxvIGhlbGxvIGhlbA\n"`,
		`" ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIGhlbGxvIGhlbGxvIGhlbGxvIGhlbGxvIGhlbGxvIGhlbA somebody else"`}
	localFile = spellings{
		`"images/os.qcow2"`, `"./images/os.qcow2"`, `"images//os.qcow2"`, `"images/../images/os.qcow2"`,
	}
	remote = spellings{
		`"https://images.example.org/os.qcow2"`, `"https://Images.Example.org/os.qcow2"`,
		`"HTTPS://images.example.org/os.qcow2"`,
	}
	checksum = spellings{
		`"sha256:` + strings.Repeat("ab", 32) + `"`, `"sha256:` + strings.Repeat("AB", 32) + `"`,
		`"` + strings.Repeat("ab", 32) + `"`,
	}
	oneDay = spellings{`"24h"`, `"1440m"`, `"24h0m"`}
	yes    = spellings{`true`, `1 == 1`, `!false`}
)

// folder is a random fleet that can be written down in several ways.
type folder struct {
	hosts, instances int
	counted          bool // in one block
	url              bool // its image is from a URL
	data, locked     bool
	rescue           bool
}

func randomFolder(r *rapid.T) folder {
	return folder{
		hosts: rapid.IntRange(1, 3).Draw(r, "hosts"), instances: rapid.IntRange(1, 4).Draw(r, "instances"),
		counted: rapid.Bool().Draw(r, "counted"),
		url:     rapid.Bool().Draw(r, "url"), data: rapid.Bool().Draw(r, "data"),
		locked: rapid.Bool().Draw(r, "locked"),
		rescue: rapid.Bool().Draw(r, "rescue"),
	}
}

// specWriter writes a folder, either canonically or with random spellings and order.
type specWriter struct {
	r *rapid.T // nil writes the canonical form
}

func (p specWriter) choose(w spellings) string {
	if p.r == nil {
		return w[0]
	}
	return rapid.SampledFrom([]string(w)).Draw(p.r, "word")
}

func (p specWriter) maybe(what string) bool { return p.r != nil && rapid.Bool().Draw(p.r, what) }

func (p specWriter) blocks(f folder) []string {
	image := "source = " + p.choose(localFile)
	if f.url {
		image = "source = " + p.choose(remote) + "\n  checksum = " + p.choose(checksum)
	}
	blocks := []string{
		fmt.Sprintf("flavor \"s\" {\n  vcpus = 1\n  ram = %s\n  disk = %s\n}", p.choose(oneGiB), p.choose(tenGiB)),
		fmt.Sprintf("pool \"p\" {\n  path = %s\n}", p.choose(poolPath)),
		fmt.Sprintf("network \"n\" {\n  bridge = \"br0\"\n  cidr = %s\n  gateway = %s\n}",
			p.choose(subnet), p.choose(gateway)),
		fmt.Sprintf("keypair \"k\" {\n  public_key = %s\n}", p.choose(key)),
	}
	name := "os"
	if p.maybe("image renamed") {
		name = "linux"
	}
	blocks = append(blocks, fmt.Sprintf("image %q {\n  %s\n}", name, image))
	for i := range f.hosts {
		blocks = append(blocks, fmt.Sprintf("host \"h%d\" {\n  uri = \"sim://h%d\"\n}", i, i))
	}
	body := []string{
		"flavor = flavor.s", "image = image." + name, "keypair = keypair.k", "pool = pool.p",
		"trash_retention = " + p.choose(oneDay),
		"shutdown_timeout = " + p.choose(spellings{`"60s"`, `"1m"`}),
	}
	if f.rescue {
		body = append(body, "rescue_image = image."+name)
	}
	if f.locked {
		body = append(body, `locked = "audit"`, "lifecycle {\n    prevent_destroy = "+p.choose(yes)+"\n  }")
	}
	ports, first, second := p.choose(spellings{`[80, 443]`, `[443, 80]`, `["80", 443]`}),
		p.choose(spellings{`"fd00::7"`, `"fd00:0::7"`}), p.choose(spellings{`"fd00::8"`, `"FD00::8"`})
	blocks = append(blocks,
		fmt.Sprintf("security_group \"g\" {\n  ingress {\n    protocol = \"tcp\"\n    ports = %s\n"+
			"    cidr_blocks = [%s]\n  }\n}", ports, p.choose(subnet)))
	body = append(body, "security_groups = [security_group.g]")
	if f.data {
		body = append(body, "user_data = <<-EOT\n    #cloud-config\n    packages: [nginx]\n  EOT")
	}
	instance := func(label string, more ...string) string {
		lines := slices.Concat(body, more)
		if p.r != nil {
			lines = rapid.Permutation(lines).Draw(p.r, "arguments")
		}
		return fmt.Sprintf("instance %q {\n  %s\n}", label, strings.Join(lines, "\n  "))
	}
	nic := func(i int) string {
		return fmt.Sprintf("nic {\n    network = network.n\n    fixed_ip = %s\n    mac = %s\n"+
			"    allowed_addresses = [%s]\n  }", fmt.Sprintf(p.choose(fixed), i), fmt.Sprintf(p.choose(mac), i),
			p.choose(spellings{first + ", " + second, second + ", " + first}))
	}
	switch {
	case f.counted && !p.maybe("count written out"):
		blocks = append(blocks,
			instance("web", fmt.Sprintf("count = %d", f.instances), "nic {\n    network = network.n\n  }"))
	case f.counted:
		for i := range f.instances {
			blocks = append(blocks, instance(fmt.Sprintf("w%d", i), fmt.Sprintf("name = \"web-%d\"", i),
				"nic {\n    network = network.n\n  }"),
				fmt.Sprintf("moved {\n  from = instance.web[%d]\n  to = instance.w%d\n}", i, i))
		}
	default:
		for i := range f.instances {
			blocks = append(blocks, instance(fmt.Sprintf("db%d", i), nic(i)))
		}
	}
	return blocks
}

// write puts a folder on disk and returns what novaplan reads there.
func (p specWriter) write(t *testing.T, r *rapid.T, f folder, k *seal.Key) *spec.Spec {
	blocks, files, ends := p.blocks(f), 1, "\n"
	if p.r != nil {
		blocks, files = rapid.Permutation(blocks).Draw(r, "blocks"), rapid.IntRange(1, 3).Draw(r, "files")
		ends = rapid.SampledFrom([]string{"\n", "\r\n"}).Draw(r, "line ends")
	}
	dir := t.TempDir() // a different directory each time
	for i := range files {
		var text strings.Builder
		for j := i; j < len(blocks); j += files {
			text.WriteString(blocks[j] + "\n\n")
		}
		if err := os.WriteFile(filepath.Join(dir, fmt.Sprintf("f%d.np.hcl", i)),
			[]byte(strings.ReplaceAll(text.String(), "\n", ends)), 0o600); err != nil {
			r.Fatal(err)
		}
	}
	loaded, diags := lang.Load(t.Context(), dir, lang.Options{})
	if diags.HasErrors() {
		r.Fatalf("%v\n%s", diags, strings.Join(blocks, "\n"))
	}
	seal.Spec(k, loaded.Spec)
	return loaded.Spec
}

// TestRewritingsPlanNoChange writes random fleets in two equivalent ways, in two directories. After either is applied,
// the plan for the other is empty.
func TestRewritingsPlanNoChange(t *testing.T) {
	tier.Of(t, tier.Quick, tier.All)
	k := seal.NewKey()
	property.Check(t, func(r *rapid.T) {
		f := randomFolder(r)
		plain, odd := (specWriter{}).write(t, r, f, k), (specWriter{r}).write(t, r, f, k)
		if len(odd.Moved) == 0 && rapid.Bool().Draw(r, "odd first") {
			plain, odd = odd, plain
		}
		w := newTestFleet(r, plain)
		w.converge(plain)
		p := w.plan(odd, plan.Options{})
		for _, ch := range p.Changes {
			if ch.Action != plan.ActMove && ch.Reason.Message != "renamed" {
				r.Errorf("%s: %s %+v", ch.Address, ch.Action, ch.Attributes)
			}
		}
		for _, op := range p.Operations {
			// The only operation allowed is the one that writes a new address to the host.
			if op.Action != state.Redefine || op.Reason.Code != plan.ReasonMoved {
				r.Errorf("%s of %s: %s", op.Action, op.Subject(), op.Reason.Message)
			}
		}
		if len(p.Cancel)+len(p.Errors)+len(p.Warnings) > 0 {
			r.Errorf("%+v, %+v, %+v", p.Cancel, p.Errors, p.Warnings)
		}
	})
}
