//go:build lab

package e2e

import (
	"io"
	"net"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/novaplan/novaplan/internal/test/labtest"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// TestConsole reads from and types into a guest's console.
func TestConsole(t *testing.T) {
	tier.Of(t, tier.CI)
	t.Parallel()
	f := newLinuxFleet(t, 1, alone)
	f.apply()
	f.ticks(onLocal)
	f.run("console", "-log", "-for", "3s", onLocal).ok().says("novaplan-guest name=local")

	p := f.begin("console", onLocal)
	hears(p, `novaplan-guest name=local`)
	if _, err := io.WriteString(p.stdin, "echo $((6*7)) is the answer\r"); err != nil {
		t.Fatal(err)
	}
	hears(p, `^42 is the answer`)
	p.stdin.Close()
	p.wait().ok()
	f.run("console", "instance.none").exits(1).says("instance.none")
	f.display(onLocal)
}

// display connects to a guest's display over ssh and expects the VNC server's greeting.
func (f *fleet) display(address string) {
	f.t.Helper()
	f.edit("hosts.np.hcl", "qemu+tcp://"+f.subnet()+".1${each.key}/system",
		"qemu+ssh://root@kvm${each.key}."+f.lab.Name+"/system")
	f.env = []string{"PATH=" + f.lab.SSHPath()}
	f.apply()
	p := f.begin("console", "-vnc", address)
	where, _ := p.line()
	conn, err := new(net.Dialer).DialContext(within(f.t), "tcp", strings.TrimSpace(where))
	if err != nil {
		f.t.Fatalf("%v\n%s", err, p.stderr.String())
	}
	defer conn.Close()
	greeting := make([]byte, len("RFB 003.008\n"))
	if _, err := io.ReadFull(conn, greeting); err != nil || !strings.HasPrefix(string(greeting), "RFB ") {
		f.t.Errorf("the display says %q: %v\n%s", greeting, err, p.stderr.String())
	}
	p.signal(syscall.SIGINT)
	p.wait()
}

// hears reads standard output until a line matches.
func hears(p *process, pattern string) {
	p.t.Helper()
	re := regexp.MustCompile(pattern)
	for {
		line, more := p.line()
		if re.MatchString(strings.TrimSpace(line)) {
			return
		}
		if !more {
			r := p.wait()
			p.t.Fatalf("%s ended before it said %q: exit code %d\n%s%s", r.command, pattern, r.code, r.stdout, r.stderr)
		}
	}
}

// TestDoctor checks that doctor passes healthy hosts and reports the cause and remedy for broken ones.
func TestDoctor(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	f := newCounterFleet(t, 3, alone)
	f.run("doctor").ok().says("kvm1 -> kvm2", "kvm3 -> kvm1", "libvirt", "virtualisation", "pool", "br0")
	f.apply()
	f.run("doctor").ok()

	f.hurry()
	f.lab.Cut("kvm3")
	f.edit("hosts.np.hcl", `bridge_mappings = { lan = "br0" }`,
		`bridge_mappings = { lan = each.key == "2" ? "br7" : "br0" }`)
	r := f.run("doctor").exits(1)
	for _, want := range []string{
		`kvm3 +reachable +failed`,
		`kvm2 +network lan +failed +.*br7`,
		`kvm1 +reachable +ok`,
	} {
		if !regexp.MustCompile(want).MatchString(r.stdout) {
			t.Errorf("doctor doesn't say %s:\n%s", want, r.stdout)
		}
	}
}

// TestForeignUseCounts: unmanaged domains count against a host's capacity.
func TestForeignUseCounts(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	f := newCounterFleet(t, 3, alone)
	f.edit("hosts.np.hcl", `mode            = contains`,
		"capacity { ram = \"400MiB\" }\n  ram_allocation_ratio = 1\n  mode = contains")
	f.lab.Boot("kvm1", labtest.Guest{Name: "theirs", Memory: 300, Counter: true})
	f.lab.Boot("kvm2", labtest.Guest{Name: "theirs", Memory: 300, Counter: true})
	f.apply()
	if in := f.instance(onLocal); in.HostName != "kvm3" {
		t.Errorf("%s is on %s, where a foreign guest has the memory", onLocal, in.HostName)
	}
}
