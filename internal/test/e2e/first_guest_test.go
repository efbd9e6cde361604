//go:build lab

package e2e

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/novaplan/novaplan/internal/test/labtest"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// TestFirstGuest does what the README and the first tutorial say, with the lab's guest in the place of Debian.
func TestFirstGuest(t *testing.T) {
	tier.Of(t, tier.CI, tier.All)
	t.Parallel()
	t.Run("README", func(t *testing.T) {
		tier.Of(t, tier.All)
		lab := labtest.Up(t, 3)
		followReadme(t, lab, lab.GuestImage()).checkLogins()
	})
	t.Run("tutorial", func(t *testing.T) {
		lab := labtest.Up(t, 1)
		followFirstTutorial(t, lab, lab.GuestImage())
	})
}

// TestFirstDebian is TestFirstGuest with a real Debian and cloud-init.
func TestFirstDebian(t *testing.T) {
	tier.Of(t, tier.All)
	image := debianImage(t)
	t.Run("README", func(t *testing.T) { followReadme(t, labtest.Up(t, 3), image) })
	t.Run("tutorial", func(t *testing.T) { followFirstTutorial(t, labtest.Up(t, 1), image) })
}

// newcomer is a user at the shell of a lab's last host, where libvirt is as Debian installs it. The user has no key.
type newcomer struct {
	*fleet
	home string
}

func newNewcomer(t *testing.T, lab *labtest.Lab, image string) *newcomer {
	machine, home := lab.Hosts[len(lab.Hosts)-1], t.TempDir()
	lab.Virsh(machine.Name, "net-define", "/usr/share/libvirt/networks/default.xml")
	f := &fleet{t: t, lab: lab, dir: home, config: filepath.Join(home, ".config"), patience: 3 * bootPatience}
	f.env = append(serveAsDebian(t, machine, image), "HOME="+home, "PATH="+lab.SSHPath(), "SSH_AUTH_SOCK=")
	script, err := filepath.Abs("../../../examples/lab/lab")
	if err != nil {
		t.Fatal(err)
	}
	// The shell keeps its folder from one line to the next. Its cache is its own, because the mirrors differ.
	f.via = []string{script, "exec", "-name", lab.Name, machine.Name, "bash", "-ec", `novaplan() { "$0" "$@"; }
		unset XDG_CACHE_HOME; cd "$(cat ~/folder)"; trap 'pwd >~/folder' EXIT; eval "$1"`}
	f.write("folder", home)
	return &newcomer{f, home}
}

// types runs a line, and gives it the input.
func (n *newcomer) types(line, input string) result {
	n.t.Helper()
	began := time.Now()
	p := n.begin(line)
	_, _ = io.WriteString(p.stdin, input) // The command needn't read it.
	p.stdin.Close()
	r := p.wait()
	n.t.Logf("$ %s   # %.1f s\n%s%s", line, time.Since(began).Seconds(), r.stderr, r.stdout)
	return r
}

var (
	pageBlock   = regexp.MustCompile("(?ms)^```(console|hcl)\n(.*?)^```")
	pageCommand = regexp.MustCompile(`(?m)^\$ (.*)\n((?:[^$].*\n)*)`)
	guestPrompt = regexp.MustCompile(`(?m)^debian@[\w-]+:~\$ (.*\n)`)
	pageNumber  = regexp.MustCompile(`\d+`)
)

// follow runs the console blocks of a text, and answers questions with yes. Each line that the text shows must be
// printed, apart from spacing and numbers. An HCL block must be in the folder's files, unless it names a file to write.
func (n *newcomer) follow(text string) {
	n.t.Helper()
	alike := func(text string) string {
		return strings.Join(strings.Fields(pageNumber.ReplaceAllString(text, "0")), " ")
	}
	for _, block := range pageBlock.FindAllStringSubmatch(text, -1) {
		if name, isFile := strings.CutPrefix(strings.SplitN(block[2], "\n", 2)[0], "# "); isFile {
			n.types("cat >"+name, block[2]).ok()
		} else if block[1] == "hcl" && !strings.Contains(alike(n.types("cat *.np.hcl", "").stdout), alike(block[2])) {
			n.t.Errorf("the files lack this:\n%s", block[2])
		}
		for _, step := range pageCommand.FindAllStringSubmatch(block[2], -1) {
			input := "yes\n"
			if strings.HasPrefix(step[1], "novaplan ssh") {
				input = ""
				for _, typed := range guestPrompt.FindAllStringSubmatch(step[2], -1) {
					input += typed[1]
				}
			}
			r := n.types(step[1], input).ok()
			for line := range strings.Lines(guestPrompt.ReplaceAllString(step[2], "")) {
				if !strings.Contains(alike(r.stderr+r.stdout), alike(line)) {
					n.t.Errorf("%s doesn't print %q", step[1], line)
				}
			}
		}
	}
}

func readPage(t *testing.T, page string) string {
	text, err := os.ReadFile("../../../" + page)
	if err != nil || !guestPrompt.Match(text) {
		t.Fatalf("%s shows no command in a guest: %v", page, err)
	}
	return string(text)
}

func followFirstTutorial(t *testing.T, lab *labtest.Lab, image string) {
	n := newNewcomer(t, lab, image)
	n.follow(readPage(t, "docs/start/first-vm.md"))
	if left := lab.Exec("kvm1", "sh", "-c", "virsh -q list --all; ls -A /var/lib/libvirt/images"); left != "" {
		t.Errorf("the machine still has:\n%s", left)
	}
}

// followReadme makes a first guest on kvm3, and then the fleet of kvm1 and kvm2, whose network kvm3 can't reach.
func followReadme(t *testing.T, lab *labtest.Lab, image string) *newcomer {
	n := newNewcomer(t, lab, image)
	first, fleet, found := strings.Cut(readPage(t, "README.md"), "\n## A fleet\n")
	if fleet, _, _ = strings.Cut(fleet, "\n## "); !found {
		t.Fatal("the README has no fleet")
	}
	n.follow(first)
	lab.Exec("kvm3", "sh", "-c", "virsh destroy $(virsh -q list --name)") // It would only take processor time.

	for _, host := range []int{1, 2} {
		lab.Exec(fmt.Sprint("kvm", host), "ip", "address", "add", fmt.Sprintf("10.20.0.%d/24", 10+host), "dev", "br0")
	}
	key := filepath.Join(filepath.Dir(lab.Shared.Outside), "ssh", "key.pub") // that of the hosts
	n.types("mkdir ~/.ssh ~/fleet; cd ~/fleet; cp "+key+" ~/.ssh/id_ed25519.pub", "").ok()
	n.follow(strings.ReplaceAll(fleet, ".example.org", ""))
	return n
}

const behindNAT = `
network "nat" { libvirt_network = "default" }
network "foreign" { bridge = "br0" }
instance "box" {
  for_each = { nat = network.nat, foreign = network.foreign }
  vcpus    = 1
  ram      = "128MiB"
  image    = image.debian
  keypair  = keypair.me
  nic { network = each.value }
}
`

// checkLogins goes on with the README's fleet.
func (n *newcomer) checkLogins() {
	n.types(`novaplan ssh web-0 'cat; echo oops >&2; exit 7'`, "input").exits(7).says("input", "oops")
	n.types(`novaplan ssh -o RequestTTY=force root@web-0 tty`, "").ok().says("/dev/pts/")
	// What a command prints, and its exit status, never pass for a failure to connect.
	n.types(`novaplan ssh web-0 'echo x >>runs; echo Connection reset by peer >&2; exit 255'`, "").exits(255)
	n.types(`novaplan ssh web-0 wc -l runs`, "").ok().says("1 runs").neverSays("Permanently added")
	n.types(`novaplan ssh nobody@web-0 true`, "").exits(255).says("Permission denied", "USER@web-0")
	n.types(`novaplan ssh -jump none -wait 0 web-0 true`, "").exits(1).says("can't be reached", "console -log")
	n.types(`novaplan ssh -jump nobody@kvm1 web-0 true`, "").exits(1).says("through nobody@kvm1", "Permission denied")

	n.types(`novaplan ssh web-0 'rm /data/dropbear/*; killall dropbear; dropbear -R -s'`, "")
	changed := n.types(`novaplan ssh web-0 true`, "").exits(255).
		says("HOST IDENTIFICATION HAS CHANGED", "another host key")
	if !regexp.MustCompile(`ssh-keygen -R np-[0-9a-f-]{36}\n`).MatchString(changed.stderr) {
		n.t.Errorf("no way out:\n%s", changed.stderr)
	}
	n.types(`novaplan rebuild -auto-approve web-0 && novaplan ssh web-0 hostname`, "").ok().says("Permanently added")

	// The user's own machine has a network with the same addresses.
	n.lab.Virsh("kvm2", "net-define", "/usr/share/libvirt/networks/default.xml")
	n.lab.Virsh("kvm2", "net-start", "default")
	n.types(`cat >box.np.hcl; novaplan apply -auto-approve`, behindNAT).ok().
		says("novaplan ssh box-nat", "your DHCP server knows the address of").neverSays("novaplan console")
	n.types(`novaplan ssh box-nat hostname`, "").ok().says("box-nat\n")
	n.types(`novaplan status`, "").says(`No address is known for instance.box["foreign"]`, "qemu-guest-agent")
	n.types(`novaplan ssh -wait 0 box-foreign`, "").exits(1).says("network.foreign has no cidr")
}
