//go:build lab

package e2e

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// guarded is a trio whose hosts have a BMC each.
type guarded struct {
	*trio
	markers map[string]string // of the guests' disks
}

const (
	fencePatience = 10 * time.Second

	guardedHost = `host "%s" {
  uri             = "qemu+tcp://%s/system"
  bridge_mappings = { lan = "br0" }
  %s
}
`
	guardedGuest = `instance "%s" {
  flavor = flavor.tiny
  image  = image.linux
  %s
}
`
	onFirst = "pool = pool.shared\nhost = host.kvm1"
)

// newGuarded starts guests, given by their labels and settings, and then lets them leave their hosts.
func newGuarded(t *testing.T, hosts int, patience time.Duration, guests map[string]string) *guarded {
	t.Helper()
	f := newCounterFleet(t, hosts, "")
	f.use("e2e", "", "")
	text := fmt.Sprintf("fencing {\nenabled = true\npatience = %q\nquiet_time = \"5s\"\n}\n", patience)
	for _, h := range f.lab.Hosts {
		text += fmt.Sprintf(guardedHost, h.Name, h.Address, f.lab.FenceBlock(h.Name))
	}
	f.write("fencing.np.hcl", text)
	// These tests kill leaders, and measure fencing with the default timeouts.
	g := &guarded{serveWithTimeouts(f, "lan"), map[string]string{}}
	text = ""
	for name, settings := range guests {
		text += fmt.Sprintf(guardedGuest, name, settings)
	}
	g.write("instances.np.hcl", text)
	g.apply()
	g.write("instances.np.hcl", strings.ReplaceAll(text, "\nhost =", "\n# host ="))
	g.apply()
	for name := range guests {
		g.markers[name] = g.marker("instance." + name)
	}
	for _, h := range f.lab.Hosts {
		g.shows(h.Name, "up", "works")
	}
	return g
}

// awaitStatus polls the status until it satisfies a condition.
func (g *guarded) awaitStatus(what string, so func(*wire.Status) error) {
	g.t.Helper()
	g.until(what, func(ctx context.Context) error {
		s, err := g.api.Status(ctx, wire.StatusRequest{})
		if err == nil {
			err = so(s)
		}
		if err != nil {
			time.Sleep(200 * time.Millisecond)
		}
		return err
	})
}

// shows waits until a host is in a stage, with a text in its evidence or about its devices.
func (g *guarded) shows(host, stage, text string) (shown *wire.Fencing) {
	g.t.Helper()
	g.awaitStatus(host+" is "+stage+": "+text, func(s *wire.Status) error {
		h := s.Hosts[slices.IndexFunc(s.Hosts, func(h wire.Host) bool { return h.Name == host })]
		shown = h.Fencing
		if all := fmt.Sprint(h.Fencing, h.FenceDevices); h.FenceStage() != stage || !strings.Contains(all, text) {
			return fmt.Errorf("%s", all)
		}
		return nil
	})
	return shown
}

// comesBack waits until a guest runs on another host than the given one, from the disk that it had.
func (g *guarded) comesBack(guest, notOn string) {
	g.t.Helper()
	g.awaitStatus(guest+" comes back", func(s *wire.Status) error {
		in := s.Instances[slices.IndexFunc(s.Instances, func(in wire.Instance) bool { return in.Name == guest })]
		if in.HostName == notOn || in.State != "running" {
			return fmt.Errorf("it is %s on %s", in.State, in.HostName)
		}
		return nil
	})
	if marker := g.marker("instance." + guest); marker != g.markers[guest] {
		g.t.Errorf("the disk of %s has %s, and had %s", guest, marker, g.markers[guest])
	}
}

// spared fails the test if the BMC of one of the hosts has got a command.
func (g *guarded) spared(hosts ...string) {
	g.t.Helper()
	for _, host := range hosts {
		if log := g.lab.PowerLog(host); len(log) > 0 {
			g.t.Errorf("the BMC of %s has got %v", host, log)
		}
	}
}

// TestFenceCutOffHost pulls the cable of a host whose guests live on. Each comes back as its block says.
func TestFenceCutOffHost(t *testing.T) {
	tier.Of(t, tier.CI)
	t.Parallel()
	const local = "pool = pool.local\nhost = host.kvm1\n"
	g := newGuarded(t, 2, fencePatience, map[string]string{
		"db": onFirst, "waits": local,
		"restored": local + "on_host_loss = \"restore\"\nbackup {\ninterval = \"24h\"\nfolder = \"daily\"\n}",
	})
	g.retry(time.Second, func() error { // The scheduled backup may be running, and be older than the marker.
		if r := g.run("backup", "-auto-approve", "instance.restored"); r.code != 0 {
			return fmt.Errorf("%s%s", r.stdout, r.stderr)
		}
		return nil
	})
	g.lab.Cut("kvm1")
	g.comesBack("db", "kvm1")
	g.comesBack("restored", "kvm1")
	g.shows("kvm1", "fenced", "not evacuated: instance.waits")
	elsewhere := g.ticks("instance.db", "instance.restored")

	g.lab.Join("kvm1")
	g.run("unfence", "-auto-approve", "kvm1").ok()
	g.comesBack("waits", "kvm2")
	g.settled()
	g.ranOn(elsewhere)
	if left := strings.Fields(g.lab.Virsh("kvm1", "list", "--all", "--name")); len(left) != 1 {
		t.Errorf("kvm1 has %v", left)
	}
	if g.spared("kvm2"); !slices.Equal(g.lab.PowerLog("kvm1"), []string{"off", "on"}) {
		t.Errorf("its BMC has got %v", g.lab.PowerLog("kvm1"))
	}
}

// TestFiguresOfFencing measures the time from a host's loss of power to its guest's first line on another, with the
// default patience.
func TestFiguresOfFencing(t *testing.T) {
	tier.Of(t, tier.Manual)
	g := newGuarded(t, 3, time.Minute, map[string]string{"db": onFirst})
	parts := map[string][]time.Duration{}
	for range 10 {
		in := g.instance("instance.db")
		lines := make(chan time.Time, 2)
		ctx, stop := context.WithCancel(within(t))
		for _, h := range g.lab.Hosts {
			if serial := g.lab.Serial(h.Name, in.Domain); h.Name != in.HostName {
				g.must(os.RemoveAll(g.lab.SerialLog(h.Name, in.Domain)))
				go func() {
					if _, err := serial.WaitTick(ctx); err == nil {
						lines <- time.Now()
					}
				}()
			}
		}
		lost := time.Now()
		g.lab.KillHost(in.HostName)
		var back time.Time
		select {
		case back = <-lines:
		case <-ctx.Done():
			t.Fatal("the guest doesn't come back")
		}
		stop()
		g.comesBack("db", in.HostName)
		last := lost
		for _, step := range append(g.shows(in.HostName, "fenced", "").Steps, wire.FenceStep{At: back, Stage: "line"}) {
			parts[step.Stage], last = append(parts[step.Stage], step.At.Sub(last)), step.At
		}
		parts["all"] = append(parts["all"], back.Sub(lost))
		g.lab.StartLibvirtd(in.HostName)
		time.Sleep(rand.N(10 * time.Second)) // Or the next loss would always come at the same time after a ping.
	}
	for _, name := range []string{"suspect", "fencing", "fenced", "line", "all"} {
		slices.Sort(parts[name])
		t.Logf("%-8s median %.1f s, longest %.1f s", name, (parts[name][4]+parts[name][5]).Seconds()/2, parts[name][9].Seconds())
	}
}
