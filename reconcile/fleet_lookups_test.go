package reconcile_test

import (
	"bytes"
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// These find what the record and the hosts have.

func (f *fleet) domainOf(def hypervisor.Definition) (d sim.DomainTruth) {
	for _, d := range f.world.Truth().Domains {
		if d.UUID == def.UUID {
			return d
		}
	}
	return d
}

func (f *fleet) instanceOf(def hypervisor.Definition) *state.Instance {
	in, _ := f.rec.State().Instances.Get("instance." + def.Name)
	return in
}

func (f *fleet) instance(address string) *spec.Instance {
	for i := range f.spec.Instances {
		if string(f.spec.Instances[i].Address) == address {
			return &f.spec.Instances[i]
		}
	}
	return nil
}

// openHost connects to a host directly, bypassing the controller.
func (f *fleet) openHost(host int) hypervisor.Host {
	f.t.Helper()
	name := fmt.Sprintf("kvm%d", host)
	h, err := f.world.Open(f.t.Context(),
		hypervisor.Target{Name: name, URI: "sim://" + name, VCPUs: 16, MemoryMiB: 65536, DiskMiB: 1 << 20})
	if err != nil {
		f.t.Fatal(err)
	}
	return h
}

// vm returns the instance that the record has, and the number of its host.
func (f *fleet) vm(n int) (*state.Instance, int) {
	f.t.Helper()
	in, ok := f.rec.State().Instances.Get(string(spec.NewAddress("instance", "vm").Index(n)))
	if !ok {
		f.t.Fatalf("vm[%d] is not in the record", n)
	}
	var host int
	if _, err := fmt.Sscanf(f.hostName(in.Host), "kvm%d", &host); err != nil {
		f.t.Fatal(err)
	}
	return in, host
}

// powerOf returns a domain's true power state, or "" if it doesn't exist.
func (f *fleet) powerOf(uuid string) hypervisor.Power {
	for _, d := range f.world.Truth().Domains {
		if d.UUID == uuid {
			return d.Power
		}
	}
	return ""
}

// reports lists the drift reports as "kind address".
func (f *fleet) reports() []string {
	f.t.Helper()
	s, ok := f.c.DriftStatus()
	if !ok {
		f.t.Fatal("nobody keeps the fleet")
	}
	var all []string
	for _, r := range s.Reports {
		all = append(all, fmt.Sprintf("%s %s", r.Kind, r.Address))
	}
	return all
}

// notes lists the drift events in the history.
func (f *fleet) notes() []string {
	var all []string
	for _, e := range f.rec.State().History.All() {
		if e.Kind == "drift" {
			all = append(all, fmt.Sprintf("%s %s", e.Address, e.Message))
		}
	}
	return all
}

func (f *fleet) hasNote(text string) bool {
	return slices.ContainsFunc(f.notes(), func(n string) bool { return strings.Contains(n, text) })
}

func (f *fleet) isFirstBlocklisted() bool { return len(f.rec.State().Blocklisted("host.kvm1")) > 0 }

// firmware returns the UEFI variable stores on powered hosts, by UUID. A store whose domain isn't defined on its host
// is a leftover.
func (f *fleet) firmware() map[string]string {
	f.t.Helper()
	kept, truth := map[string]string{}, f.world.Truth()
	of := map[string]string{} // UUIDs by host and file
	for _, d := range truth.Domains {
		of[d.Host+":"+d.NVRAM] = d.UUID
	}
	for _, d := range truth.Disks {
		if !isFirmware(d) || f.fenced(d.Host) {
			continue
		}
		var content bytes.Buffer
		if err := f.world.OpenDirect(d.Host).DownloadVolume(f.t.Context(), hypervisor.Pool{Path: path.Dir(d.Path)},
			d.Name,
			&content, nil); err != nil {
			f.t.Fatal(err)
		}
		uuid := of[d.Host+":"+d.Path]
		if uuid == "" {
			f.t.Errorf("%s on %s has no guest", d.Path, d.Host)
		}
		kept[uuid] = content.String()
	}
	return kept
}

// tpms returns the states of the guests' TPMs on powered hosts, by UUID.
func (f *fleet) tpms() map[string]string {
	all := map[string]string{}
	for _, d := range f.world.Truth().Domains {
		if d.TPM != "" && !f.fenced(d.Host) {
			all[d.UUID] = d.TPM
		}
	}
	return all
}

func (f *fleet) hostName(a spec.Address) string {
	for _, h := range f.spec.Hosts {
		if h.Address == a {
			return h.Name
		}
	}
	return a.Short()
}

// runningByHost counts running guests by host name.
func (f *fleet) runningByHost() map[string]int {
	counts := map[string]int{}
	for _, d := range f.world.Truth().Domains {
		if d.Power == hypervisor.PowerRunning {
			counts[d.Host]++
		}
	}
	return counts
}

func (f *fleet) runningTotal() int {
	n := 0
	for _, k := range f.runningByHost() {
		n += k
	}
	return n
}

func (f *fleet) firstDomain() hypervisor.Domain {
	f.t.Helper()
	in, host := f.vm(0)
	d, err := f.openHost(host).GetDomain(f.t.Context(), in.UUID)
	f.must(err)
	return d
}

// lastOperation returns the newest operation with an action.
func (f *fleet) lastOperation(action state.Action) *state.Operation {
	f.t.Helper()
	var last *state.Operation
	for _, op := range f.rec.State().Operations.All() {
		if op.Action == action && (last == nil || state.CompareIDs(op.ID, last.ID) > 0) {
			last = op
		}
	}
	if last == nil {
		f.t.Fatalf("there was no %s\n%s", action, f.dump())
	}
	return last
}

// configDrive returns the name and the content of the config drive that a host has.
func (f *fleet) configDrive(host string) (name string, content []byte) {
	f.t.Helper()
	for _, d := range f.world.Truth().Disks {
		if d.Host == host && strings.Contains(d.Path, "-config-") {
			name = path.Base(d.Path)
		}
	}
	var b bytes.Buffer
	if err := f.world.OpenDirect(host).DownloadVolume(context.Background(), hypervisor.Pool{Path: "/srv/vms"}, name, &b,
		nil); err != nil {
		f.t.Error(err)
	}
	return name, b.Bytes()
}

// boots returns how often each guest has been started.
func (f *fleet) boots() (all []int) {
	domains := f.world.Truth().Domains
	for i := range f.spec.Instances {
		for _, d := range domains {
			if d.Stamp != nil && d.Stamp.Address == string(f.spec.Instances[i].Address) {
				all = append(all, d.Starts)
			}
		}
	}
	return all
}

func (f *fleet) hasEventWith(text string) bool {
	for e := range f.rec.State().EventsAfter(0) {
		if strings.Contains(e.Message, text) {
			return true
		}
	}
	return false
}

// only returns the record of the spec's first instance.
func (f *fleet) only() *state.Instance {
	in, _ := f.rec.State().Instances.Get(string(f.spec.Instances[0].Address))
	return in
}

func (f *fleet) definitionOf(uuid string) (def hypervisor.Definition) {
	for _, d := range f.world.Truth().Domains {
		if d.UUID == uuid {
			def = d.Definition
		}
	}
	return def
}

// unshelves shelves a guest and requests it back. If away is set, the host with its images is excluded, so that they
// must be copied.
func (f *fleet) unshelves(away bool) {
	f.t.Helper()
	f.wantInstances(1)
	f.apply()
	f.setPower(spec.Shelved)
	f.apply()
	f.setPower(spec.Running)
	if s, ok := f.rec.State().Shelved.Get("instance.vm[0]"); !ok {
		f.t.Fatal("it isn't shelved")
	} else if away {
		f.setMode(int(s.Host[len(s.Host)-1]-'0'), spec.ModeCordon)
	}
}

// fenced reports whether a host is marked fenced.
func (f *fleet) fenced(name string) bool {
	for _, h := range f.spec.Hosts {
		if h.Name == name {
			return h.Mode == spec.ModeFenced
		}
	}
	return false
}

// stampedDomains returns the domains that novaplan manages.
func stampedDomains(truth sim.Truth) []sim.DomainTruth {
	return slices.DeleteFunc(truth.Domains, func(d sim.DomainTruth) bool { return d.Stamp == nil })
}

func messageOf(all []plan.Message, code string) string {
	if at := slices.IndexFunc(all, func(m plan.Message) bool { return m.Code == code }); at >= 0 {
		return all[at].Summary + "\n" + strings.Join(all[at].Detail, "\n")
	}
	return ""
}
