//go:build lab

package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/test/labtest"
)

const (
	// patience is the timeout for commands, which take seconds on an idle two-core machine.
	patience = 2 * time.Minute
	// bootPatience is the timeout for a guest's output. An emulated UEFI guest needs over two minutes to boot while
	// all other tests begin.
	bootPatience = 5 * time.Minute
)

// fleet is a folder with a spec, and the lab whose hosts are in it.
type fleet struct {
	t      *testing.T
	lab    *labtest.Lab
	dir    string   // the spec directory
	config string   // the user's configuration folder: keys
	image  string   // the source of image.linux, by default the lab's Linux guest
	served bool     // managed by servers, which empty the trash later, so disks of terminated instances may remain
	via    []string // command prefix; nil runs commands directly
	env    []string // extra environment for commands

	program string // the novaplan that commands run; "" means the checkout's

	ceph *labtest.Ceph // pool.shared, if useCeph was called

	patience time.Duration // for a command, if it may take longer than others
}

// hosts is the infrastructure part of every test's spec. Each test adds its own instances.
const hosts = `
novaplan { fleet = "%[1]s" }

variable "drain" {
  type    = set(string)
  default = []
}

host "kvm" {
  for_each        = toset([%[2]s])
  uri             = "qemu+tcp://%[3]s.1${each.key}/system"
  name            = "kvm${each.key}"
  bridge_mappings = { lan = "br0" }
  mode            = contains(var.drain, each.key) ? "drain" : "active"
}

pool "shared" {
  path   = "/srv/shared"
  shared = true
}

pool "local" {
  path = "/var/lib/libvirt/images"
}

image "linux" { source = "%[4]s" }

network "lan" {
  physical_network = "lan"
  cidr             = "%[3]s.0/24"
  gateway          = "%[3]s.1"
  allocation_pool  = ["%[3]s.101", "%[3]s.199"]
}

flavor "tiny" {
  vcpus = 1
  ram   = "128MiB"
  disk  = "128MiB"
}
`

// newFleet starts a lab of three hosts and writes a spec with those hosts and the given instances.
func newFleet(t *testing.T, instances string) *fleet {
	t.Helper()
	return newLinuxFleet(t, 3, instances)
}

// newLinuxFleet is newFleet with up to five hosts.
func newLinuxFleet(t *testing.T, hosts int, instances string) *fleet {
	t.Helper()
	return newFleetOf(t, hosts, (*labtest.Lab).GuestImage, instances)
}

// newCounterFleet is newLinuxFleet for tests that need no more of a guest than
// [labtest.Lab.CounterImage] does. Each start of Linux costs four processor-seconds.
func newCounterFleet(t *testing.T, hosts int, instances string) *fleet {
	t.Helper()
	return newFleetOf(t, hosts, (*labtest.Lab).CounterImage, instances)
}

func newFleetOf(t *testing.T, hosts int, image func(*labtest.Lab) string, instances string) *fleet {
	t.Helper()
	lab := labtest.Up(t, hosts)
	f := &fleet{t: t, lab: lab, dir: t.TempDir(), config: t.TempDir(), image: image(lab)}
	f.use("e2e", "12345"[:hosts], instances)
	return f
}

// in returns the fleet for a subtest.
func (f *fleet) in(t *testing.T) *fleet {
	sub := *f
	sub.t, sub.lab = t, f.lab.ForTest(t)
	return &sub
}

// use writes the spec: the lab's hosts with these numbers, and the instances.
func (f *fleet) use(name, numbers, instances string) {
	f.t.Helper()
	quoted := make([]string, len(numbers))
	for i, n := range numbers {
		quoted[i] = fmt.Sprintf("%q", string(n))
	}
	if f.image == "" {
		f.image = f.lab.GuestImage()
	}
	f.write("hosts.np.hcl", fmt.Sprintf(hosts, name, strings.Join(quoted, ", "), f.subnet(), f.image))
	f.write("instances.np.hcl", instances)
}

// uefi declares the blocks for guests that boot with UEFI, whose loader needs extra memory.
const uefi = `
image "uefi" {
  source     = "%s"
  properties = { hw_firmware_type = "uefi" }
}

flavor "uefi" {
  vcpus = 1
  ram   = "192MiB"
  disk  = "128MiB"
}
`

// uefi adds the UEFI blocks to the spec. Few tests use them, because such a guest takes seconds longer to boot.
func (f *fleet) uefi() {
	f.t.Helper()
	f.write("uefi.np.hcl", fmt.Sprintf(uefi, f.lab.GuestImage()))
}

// counter adds image.counter to the spec, for those guests of a Linux fleet that only have to run.
func (f *fleet) counter() {
	f.t.Helper()
	f.write("counter.np.hcl", fmt.Sprintf(`image "counter" { source = %q }`, f.lab.CounterImage()))
}

// subnet is the first three numbers of the lab's addresses.
func (f *fleet) subnet() string { return strings.TrimSuffix(f.lab.Gateway, ".1") }

func (f *fleet) write(name, content string) {
	f.t.Helper()
	if err := os.WriteFile(filepath.Join(f.dir, name), []byte(content), 0o600); err != nil {
		f.t.Fatal(err)
	}
}

// edit replaces a text in a file of the spec, as an editor would.
func (f *fleet) edit(name, old, replacement string) {
	f.t.Helper()
	text, err := os.ReadFile(filepath.Join(f.dir, name))
	if err != nil {
		f.t.Fatal(err)
	}
	if strings.Count(string(text), old) != 1 {
		f.t.Fatalf("%s holds %d times %q, want it once", name, strings.Count(string(text), old), old)
	}
	f.write(name, strings.Replace(string(text), old, replacement, 1))
}

// drain writes which hosts are to be emptied.
func (f *fleet) drain(numbers ...string) {
	f.t.Helper()
	list, err := json.Marshal(append([]string{}, numbers...)) // encode nil as [], not null
	if err != nil {
		f.t.Fatal(err)
	}
	f.write("drain.auto.npvars", "drain = "+string(list)+"\n")
}

// status returns the result of novaplan status.
func (f *fleet) status() *wire.Status {
	f.t.Helper()
	var s wire.Status
	decode(f.t, f.run("status", "-o", "json").ok().stdout, &s)
	return &s
}

// plan returns the result of novaplan plan.
func (f *fleet) plan(flags ...string) *wire.Plan {
	f.t.Helper()
	var p wire.Plan
	decode(f.t, f.run(append([]string{"plan", "-json"}, flags...)...).stdout, &p)
	return &p
}

// apply applies the spec and fails the test unless everything succeeds.
func (f *fleet) apply(flags ...string) result {
	f.t.Helper()
	return f.run(append([]string{"apply", "-auto-approve"}, flags...)...).ok()
}

// settled fails the test unless the plan is empty.
func (f *fleet) settled() {
	f.t.Helper()
	r := f.run("plan", "-detailed-exitcode")
	if r.code != 0 || !strings.Contains(r.stdout, "No changes") { // It may warn of what stays as it is.
		f.t.Errorf("a plan after apply is not empty: exit code %d\n%s%s", r.code, r.stdout, r.stderr)
	}
}

// instance returns an instance's status.
func (f *fleet) instance(address string) wire.Instance {
	f.t.Helper()
	return f.instanceIn(f.status(), address)
}

func (f *fleet) instanceIn(s *wire.Status, address string) wire.Instance {
	f.t.Helper()
	for _, in := range s.Instances {
		if in.Address == address {
			return in
		}
	}
	f.t.Fatalf("status knows no %s: %+v", address, s.Instances)
	return wire.Instance{}
}

func decode(t *testing.T, text string, v any) {
	t.Helper()
	if err := json.Unmarshal([]byte(text), v); err != nil {
		t.Fatalf("%v in %s", err, text)
	}
}

// within returns a context that ends with the test or after the patience timeout.
func within(t *testing.T) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	t.Cleanup(cancel)
	return ctx
}

// withinBoot is within for what a guest prints.
func withinBoot(t *testing.T) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), bootPatience)
	t.Cleanup(cancel)
	return ctx
}
