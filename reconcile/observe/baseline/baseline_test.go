package baseline_test

import (
	"context"
	"fmt"
	"testing"

	"github.com/novaplan/novaplan/planner/compat"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/reconcile/observe/baseline"
	"github.com/novaplan/novaplan/spec"
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// member is a host with its facts. Its conn is nil if it doesn't answer.
type member struct {
	name  string
	conn  hypervisor.Host
	facts compat.Host
}

func openMember(t *testing.T, driver hypervisor.Driver, target hypervisor.Target) member {
	conn, err := driver.Open(t.Context(), target)
	must(t, err)
	t.Cleanup(func() { conn.Close() })
	info, err := conn.HostInfo(t.Context())
	must(t, err)
	return member{target.Name, conn, baseline.Describe(info, nil)}
}

// fit returns the CPU and machine type of a new guest on origin.
func fit(t *testing.T, origin member, fleet []member) (baseline.Result, string) {
	var groups []compat.Group
	for _, m := range fleet {
		groups = append(groups, compat.Group{Host: m.facts, Members: []spec.Address{spec.Address(m.name)}})
	}
	groups = compat.Destinations(origin.facts, groups)
	got, err := baseline.CPU(t.Context(), baseline.Request{
		Origin: origin.facts, Host: origin.conn, Destinations: groups,
		Connect: func(_ context.Context, address spec.Address) (hypervisor.Host, error) {
			for _, m := range fleet {
				if m.name == string(address) && m.conn != nil {
					return m.conn, nil
				}
			}
			return nil, hypervisor.ErrUnreachable
		},
	})
	must(t, err)
	return got, compat.CommonMachine(origin.facts, groups, "")
}

func TestCPU(t *testing.T) {
	type host = map[string]string
	soft := func(libvirt, qemu string) host {
		return host{"kvm": "false", "libvirt_version": libvirt, "hypervisor_version": qemu}
	}
	for name, c := range map[string]struct {
		fleet    []host // the origin first
		want     string
		excluded int
	}{
		"an emulating host": {[]host{{}, {"kvm": "false", "cpu_model": "x86-64-v1"}}, "x86-64-v3", 0},
		"another vendor":    {[]host{{}, {"cpu_vendor": "AMD", "cpu_model": "x86-64-v1"}}, "x86-64-v3", 0},
		"one odd host":      {[]host{{}, {"cpu_model": "odd"}, {"cpu_model": "x86-64-v2"}}, "x86-64-v2", 1},
		"on the odd host":   {[]host{{"cpu_model": "odd"}, {}}, "odd", 1},
		"the newest is down": {
			[]host{{}, {"cpu_model": "x86-64-v2", "libvirt_version": "11.3", "down": "yes"}}, "x86-64-v2", 1,
		},
		"emulators alike": {[]host{soft("9.0", "7.2.1"), soft("9.0", "7.2.9")}, "", 0},
		"emulators differ": {[]host{soft("11.3", "10.0"), soft("9.0", "7.2")}, hypervisor.EmulatedCPU(7_002_000),
			0},
		"an old one, by itself": {[]host{soft("7.0", "5.2")}, hypervisor.EmulatedCPU(5_002_000), 0},
	} {
		t.Run(name, func(t *testing.T) {
			world := sim.New(sim.Options{})
			var fleet []member
			for i, capabilities := range c.fleet {
				name := fmt.Sprint("h", i)
				m := openMember(t, world,
					hypervisor.Target{Name: name, URI: "sim://" + name, Capabilities: capabilities})
				if capabilities["down"] != "" {
					m.conn = nil
				}
				fleet = append(fleet, m)
			}
			if got, _ := fit(t, fleet[0], fleet); got.CPU != c.want || len(got.Excluded) != c.excluded {
				t.Errorf("got %+v, want %s without %d groups", got, c.want, c.excluded)
			}
		})
	}
}
