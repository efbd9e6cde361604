//go:build lab

package e2e

import (
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// handEdit is a use of virsh on a guest that novaplan built, or on its disk, pool or network.
type handEdit struct {
	// do is a line for bash. $D is the domain, $ROOT its root disk, $MAC its first NIC, $POOL its pool and $FILTER its
	// network filter. The network is called own. The shell function edit runs an editing command with a script for sed.
	do string
	// undo takes back what neither an apply nor a hard reboot does.
	undo string
	// harmless says why novaplan needn't show the edit. If it is "", plan and status must.
	harmless string
	isOff    bool // the spec has the guest stopped
	byStatus bool // plans don't show it, because the spec says nothing of it
	byDoctor bool // only doctor shows it, because a look takes calls for each NIC
}

// virshGuest has room to grow, so that virsh can resize it.
const virshGuest = `
network "own" {
  libvirt_network = "own"
  cidr            = "192.168.201.0/24"
  gateway         = "192.168.201.1"
}

flavor "roomy" {
  vcpus     = 1
  max_vcpus = 2
  ram       = "128MiB"
  disk      = "128MiB"
}

instance "vm" {
  flavor           = flavor.roomy
  image            = image.linux
  pool             = pool.local
  state            = "running"
  shutdown_timeout = "1s"
  nic { network = network.own }
  config_drive { format = "iso9660" }
}
`

const ownNetwork = `<network><name>own</name><uuid>7f0e6a52-3c1d-4b8e-9a47-5d2c8e1b6f30</uuid>` +
	`<bridge name="virbr7" stp="off"/></network>`

// TestEveryVirshCommand tries each command of virsh that changes a domain, disk, pool or network. Each ends as seen, or
// as harmless for a stated reason. Afterwards, the fleet must get back to a clean plan and status.
func TestEveryVirshCommand(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	f := newCounterFleet(t, 2, virshGuest)
	for _, host := range []string{"kvm1", "kvm2"} {
		f.runVirsh(f.lab.Host(host).UnixURI(), nil,
			`virsh net-define <(echo "$NET"); virsh net-start own; virsh net-autostart own`)
	}
	f.apply()
	for _, e := range handEdits {
		name := strings.Join(virshCommandsIn(e.do), "+")
		if !t.Run(name, func(t *testing.T) { f.in(t).tryHandEdit(e) }) {
			f.run("status", "-detailed-exitcode").ok() // Otherwise the next rows would show nothing.
		}
	}
}

func (f *fleet) tryHandEdit(e handEdit) {
	if e.isOff {
		f.edit("instances.np.hcl", `"running"`, `"stopped"`)
		f.apply()
		defer func() {
			f.edit("instances.np.hcl", `"stopped"`, `"running"`)
			f.apply()
		}()
	}
	in := f.instance("instance.vm")
	uri, other := f.lab.Host("kvm1").UnixURI(), "qemu+tcp://"+f.subnet()+".12/system"
	if in.HostName == "kvm2" {
		uri, other = f.lab.Host("kvm2").UnixURI(), "qemu+tcp://"+f.subnet()+".11/system"
	}
	env := strings.Fields(f.runVirsh(uri, []string{"D=" + in.Domain}, `
		root=$(virsh -q domblklist $D | awk '$1 == "vda" { print $2 }')
		echo ROOT=$root POOL=$(virsh -q vol-pool $root) MAC=$(virsh -q domiflist $D | awk '{ print $NF }')
		virsh dumpxml $D | sed -n "s/.*<filterref filter='\([^']*\)'.*/FILTER=\1/p"`))
	env = append(env, "D="+in.Domain, "OTHER="+other, "HERE="+uri, "TMP="+f.t.TempDir())
	defer f.recoverFrom(uri, env, e)
	f.runVirsh(uri, env, e.do)
	if e.byDoctor {
		if r := f.run("doctor"); !strings.Contains(r.stdout, "novaplan reboot instance.vm") {
			f.t.Errorf("after %s\ndoctor doesn't advise a reboot:\n%s%s", e.do, r.stdout, r.stderr)
		}
		f.run("reboot", "-hard", "-auto-approve", "vm").ok()
		return
	}
	plan, status := f.run("plan"), f.run("status", "-detailed-exitcode")
	isClean := strings.Contains(plan.stdout, "The fleet matches the spec")
	if isSeen := e.harmless == ""; isClean == isSeen && !e.byStatus || status.code == 0 == isSeen {
		f.t.Errorf("after %s\nwant it seen: %t; status exits with %d\n%s%s%s",
			e.do, isSeen, status.code, plan.stdout, plan.stderr, status.stdout)
	}
}

// recoverFrom undoes an edit, and then does no more than it takes until nothing needs attention.
func (f *fleet) recoverFrom(uri string, env []string, e handEdit) {
	f.runVirsh(uri, env, e.undo)
	for _, command := range [][]string{{"apply", "-auto-approve"}, {"reboot", "-hard", "-auto-approve", "vm"}} {
		if f.run("status", "-detailed-exitcode").code == 0 {
			return
		}
		f.run(command...)
	}
	f.run("status", "-detailed-exitcode").ok()
	f.settled()
}

// runVirsh runs a line of handEdit against a host, and returns its output.
func (f *fleet) runVirsh(uri string, env []string, line string) string {
	f.t.Helper()
	const prelude = `set -eo pipefail; edit() { VISUAL="sed -i \"$1\"" virsh "${@:2}" </dev/null; }` + "\n"
	cmd := exec.CommandContext(within(f.t), "bash", "-c", prelude+line)
	cmd.Env = slices.Concat(os.Environ(), env, []string{"LIBVIRT_DEFAULT_URI=" + uri, "LC_ALL=C", "NET=" + ownNetwork})
	out, err := cmd.CombinedOutput()
	if err != nil {
		f.t.Fatalf("%s: %v\n%s", line, err, out)
	}
	return string(out)
}

var virshCommand = regexp.MustCompile(`(?:virsh(?: -q| -c \S+)*|edit "[^"]*") ([a-z][a-z-]+)`)

// virshCommandsIn returns the commands of a line that change something.
func virshCommandsIn(line string) (all []string) {
	for _, match := range virshCommand.FindAllStringSubmatch(line, -1) {
		if !slices.Contains(strings.Fields(readingCommands), match[1]) && !slices.Contains(all, match[1]) {
			all = append(all, match[1])
		}
	}
	return all
}

// TestVirshHelpIsCovered fails if virsh has a command that is neither tried, nor left out for a stated reason.
func TestVirshHelpIsCovered(t *testing.T) {
	tier.Of(t, tier.CI)
	t.Parallel()
	known := strings.Fields(readingCommands)
	for _, commands := range untriedCommands {
		known = append(known, strings.Fields(commands)...)
	}
	for _, e := range handEdits {
		known = append(known, virshCommandsIn(e.do)...)
	}
	help := (&fleet{t: t}).runVirsh("test:///default", nil, "virsh help")
	listed := regexp.MustCompile(`(?m)^    ([a-z][a-z-]+) `).FindAllStringSubmatch(help, -1)
	if len(listed) < 200 {
		t.Fatalf("only %d commands were found in:\n%s", len(listed), help)
	}
	for _, match := range listed {
		if !slices.Contains(known, match[1]) {
			t.Errorf("virsh %s is in none of the tables", match[1])
		}
	}
}
