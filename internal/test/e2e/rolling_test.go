//go:build lab

package e2e

import (
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/test/labtest"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// block declares three identical guests.
const block = `
instance "web" {
  count           = 3
  flavor          = flavor.tiny
  image           = image.linux
  pool            = pool.local
  trash_retention = "0s"
  nic { network = network.lan }
  update { min_healthy_time = "1s" }
}
`

// TestRollingRestart changes a block's flavor, which restarts its guests one at a time while images are cached and
// evicted on their hosts. On the next flavor change, the second guest dies right after starting. It is rolled back, and
// the third isn't touched.
func TestRollingRestart(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	web := []string{"instance.web[0]", "instance.web[1]", "instance.web[2]"}
	f := newCounterFleet(t, 2, block)
	f.shell(`qemu-io -c "write -P 1 1M 4M" "$0"`, f.image) // It must be the larger of the cached images.
	f.apply()
	before := f.ticks(web...)

	f.edit("hosts.np.hcl", "  vcpus = 1\n", "  vcpus = 2\n")
	p := f.begin("apply", "-auto-approve", "-json")
	if order := interrupted(p); !slices.Equal(slices.Sorted(slices.Values(order)), web) {
		t.Errorf("it restarted %q, want one after the other", order)
	}
	p.wait().ok()
	for _, address := range web {
		in := f.instance(address)
		cpus := f.lab.Virsh(in.HostName, "qemu-monitor-command", in.Domain, "--hmp", "info cpus")
		if strings.Count(cpus, "CPU #") != 2 {
			t.Errorf("%s should run with 2 vCPUs:\n%s", address, cpus)
		}
		f.bootedAgain(address, before[address], 1)
	}
	f.settled()
	f.cachesImages()

	f.edit("hosts.np.hcl", `ram   = "128MiB"`, `ram   = "160MiB"`)
	f.edit("instances.np.hcl", `"1s"`, `"5s"`)
	before = f.ticks(web...)
	order := f.secondDies()
	for _, address := range web {
		in, want := f.instance(address), "131072 KiB"
		switch {
		case address == order[0]:
			want = "163840 KiB"
		case address != order[1]:
			f.ranOn(map[string]labtest.Tick{address: before[address]})
		}
		if info := f.lab.Virsh(in.HostName, "dominfo", in.Domain); !strings.Contains(info, want) ||
			!strings.Contains(info, "running") {
			t.Errorf("%s, of which %q were restarted, should run with %s:\n%s", address, order, want, info)
		}
	}
}

// secondDies applies, and ends the second guest that is restarted as soon as it runs. It returns which were restarted.
func (f *fleet) secondDies() (order []string) {
	f.t.Helper()
	status := f.status()
	p := f.begin("apply", "-auto-approve", "-json")
	p.until(func(e wire.Event) bool {
		if step("", "healthy")(e) && !slices.Contains(order, e.Operation.Instance) {
			order = append(order, e.Operation.Instance)
		}
		return len(order) == 2
	})
	if len(order) != 2 {
		r := p.wait()
		f.t.Fatalf("it watched %q, want two guests\n%s%s", order, r.stdout, r.stderr)
	}
	p.signal(syscall.SIGSTOP) // or its watch could end first on a busy machine
	in := f.instanceIn(status, order[1])
	f.lab.Virsh(in.HostName, "destroy", in.Domain)
	p.signal(syscall.SIGCONT)
	p.wait().exits(1).says("it came up, and was off before it had run for 5s")
	return order
}

// interrupted reads an apply's events to the end and returns which instances were worked on, in that order. Those that
// were at the same time are one element.
func interrupted(p *process) (order []string) {
	open := map[string]bool{}
	p.until(func(e wire.Event) bool {
		switch o := e.Operation; {
		case e.Type == wire.EventFinished:
			delete(open, o.Instance)
		case e.Type == wire.EventProgress && !open[o.Instance]:
			if len(open) > 0 {
				order[len(order)-1] += " with " + o.Instance
			} else {
				order = append(order, o.Instance)
			}
			open[o.Instance] = true
		}
		return false
	})
	return order
}
