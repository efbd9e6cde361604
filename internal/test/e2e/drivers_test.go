//go:build lab

package e2e

import (
	"fmt"
	"strings"
	"syscall"
	"testing"

	"github.com/novaplan/novaplan/internal/test/labtest"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// stoppedInstance declares an instance that never boots.
func stoppedInstance(name, portSecurity string) string {
	return fmt.Sprintf(`
instance %q {
  flavor = flavor.tiny
  image  = image.linux
  pool   = pool.local
  state  = "stopped"
  nic {
    network       = network.lan
    port_security = %s
  }
}
`, name, portSecurity)
}

func (r result) neverSays(texts ...string) {
	r.t.Helper()
	for _, text := range texts {
		if strings.Contains(r.stdout+r.stderr, text) {
			r.t.Errorf("%s says %q:\n%s%s", r.command, text, r.stdout, r.stderr)
		}
	}
}

func TestMissingAndRestartedDrivers(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	lab := labtest.Up(t, 1, labtest.Traits("kvm1", "lang=de", "proxy", "without=interface+nwfilter+network+nodedev"))
	f := &fleet{t: t, lab: lab, dir: t.TempDir(), config: t.TempDir()}
	f.use("drivers", "1", stoppedInstance("a", "true"))
	f.edit("hosts.np.hcl", "qemu+tcp://"+f.subnet()+".1${each.key}/system", lab.Hosts[0].URI)

	f.run("plan").exits(1).says("port security needs libvirt's nwfilter driver").neverSays("bridge br0")
	f.write("typo.np.hcl", `network "typo" { bridge = "br9" }`)
	f.run("doctor").exits(1).
		says("nwfilter driver", "interface driver", "network driver", "apt-get install", "bridge br9 is missing").
		neverSays("bridge br0 is missing", "can't tell whether")
	f.write("instances.np.hcl", stoppedInstance("a", "false"))
	f.apply()

	watch := f.begin("watch", "-auto-apply", "all")
	for i, driver := range []string{"", "storage", "secret"} { // the first instance shows that it is connected
		if driver != "" {
			lab.Stale("kvm1", driver)
		}
		name := fmt.Sprint("b", i)
		f.write(name+".np.hcl", stoppedInstance(name, "false"))
		f.until(func() bool { return len(f.domains()) == i+2 })
	}
	watch.signal(syscall.SIGINT)
	watch.wait().neverSays("fenced", "doesn't answer", "is not there", "is gone", "socket is closed")
	f.apply()

	for _, driver := range []string{"secret", "storage"} {
		lab.SetTraits("kvm1", "lang=de", "proxy", "without="+driver)
		f.run("plan").says("libvirt's "+driver+" driver").neverSays("fenced", "doesn't answer", "is gone")
		f.run("doctor").exits(1).says(driver+" driver", "systemctl restart libvirtd").neverSays("doesn't answer")
	}
}
