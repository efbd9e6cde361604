package firstspec

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/observe/discover"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/hcltext"
)

var states = map[hypervisor.Power]spec.Power{
	hypervisor.PowerRunning: spec.Running, hypervisor.PowerPaused: spec.Paused, hypervisor.PowerSaved: spec.Suspended,
}

func (w *writer) writeInstances(guests []*discover.Guest) {
	alike := map[string]int{}
	for _, g := range guests {
		alike[labelOf(g)]++
	}
	w.warnOfNova(guests)
	for _, g := range slices.SortedStableFunc(slices.Values(guests), bySize) {
		w.flavor(g)
	}
	for _, g := range guests {
		label := labelOf(g)
		if alike[label] > 1 || w.labels[spec.NewAddress("instance", label)] {
			label += "-" + cmp.Or(novaOf(g).Project, w.hostOf(g.Host).Name)
		}
		w.writeInstance(g, w.labels.take("instance", label))
	}
	for _, sentence := range w.LeftAlone {
		w.instances.comment("Left alone: " + sentence + ".")
	}
}

func (w *writer) writeInstance(g *discover.Guest, address spec.Address) {
	t, host := &w.instances, w.hostOf(g.Host)
	ties := slices.DeleteFunc(slices.Concat(g.Found.Obstacles, w.unsaidSharing(g)), func(o hypervisor.Obstacle) bool {
		return slices.ContainsFunc(g.Found.NICs, func(n hypervisor.FoundNIC) bool { // A start plugs it in elsewhere.
			return n.MAC == o.Subject && !w.isLoosePort(g, n) && !strings.HasPrefix(n.Source, "brq")
		})
	})
	// The planner sees to the others without a pin.
	obstacles := slices.Concat(ties, w.lonelyNetworks(g), w.loosePorts(g), w.overlayMTUs(g, address), g.Unwelcome)
	if g.Domain.Power == hypervisor.PowerSaved {
		obstacles = append(obstacles, hypervisor.Obstacle{
			Prevents: hypervisor.CanMove, Why: "its memory is saved on its host", Cure: "resume it",
		})
	}
	a := Adoption{
		Address: address, Host: host.Name, State: cmp.Or(states[g.Domain.Power], spec.Stopped),
		Can: abilities(obstacles, g.Domain.Power.Active()), Notes: explain(obstacles),
	}
	for _, m := range g.Found.Managers {
		if m.Name != spec.Nova {
			a.Notes = append(a.Notes, fmt.Sprintf("It has the mark of %s: %s.", m.Name, m.Advice))
		}
	}
	w.Adoptions = append(w.Adoptions, a)

	t.comment(describeGuest(g, host.Name))
	t.comment("novaplan can " + a.Can + ".")
	for _, note := range a.Notes {
		t.comment(note)
	}
	t.linef("%s\nadopt { uuid = %s }\nflavor = %s", header(address), quote(g.Domain.UUID), w.flavor(g))
	if a.State != spec.Running {
		t.linef("state = %s", quote(string(a.State)))
	}
	if i := slices.IndexFunc(ties, prevents(hypervisor.CanMove)); i >= 0 {
		t.linef("host = %s%s", hcltext.Reference(host.Address), remark("can't leave it: "+ties[i].Why))
	}
	writeNovaMetadata(t, g)
	for _, line := range w.nicBlocks(g, address) {
		t.linef("%s", line)
	}
	t.linef("}\n")
}

func describeGuest(g *discover.Guest, host string) string {
	about := slices.DeleteFunc([]string{g.Found.Title, g.Found.OS}, func(s string) bool { return s == "" })
	sentences := "Domain " + g.Domain.Name + " on " + host
	if len(about) > 0 {
		sentences += ": " + strings.Join(about, ", ")
	}
	var disks []string
	for _, d := range g.Found.Disks {
		disk := fmt.Sprintf("%s is %s (%s", d.Target, cmp.Or(d.Path, "on the network"), phrase.Bytes(d.Bytes))
		if d.CDROM {
			disk += ", CD-ROM"
		}
		if len(d.Backing) > 0 {
			disk += ", on " + path.Base(d.Backing[0])
		}
		disks = append(disks, disk+")")
	}
	sentences += ". " + cmp.Or(strings.Join(disks, ", "), "It has no disk") + "."
	if g.Domain.Autostart {
		sentences += " It starts with its host; write autostart = true to keep that when it moves."
	}
	return sentences
}

func prevents(ability hypervisor.Ability) func(hypervisor.Obstacle) bool {
	return func(o hypervisor.Obstacle) bool { return o.Prevents == ability }
}

// abilities describes the operations that a guest supports in its current state.
func abilities(obstacles []hypervisor.Obstacle, running bool) string {
	has := func(ability hypervisor.Ability) bool { return !slices.ContainsFunc(obstacles, prevents(ability)) }
	live := has(hypervisor.CanMove) && has(hypervisor.CanMoveLive)
	cold := has(hypervisor.CanMove) && has(hypervisor.CanMoveCold)
	var can []string
	if live {
		can = append(can, "migrate live")
	}
	switch {
	case running && live, !running && cold:
		can = append(can, "drain")
	case cold:
		can = append(can, "migrate with a restart")
	}
	if len(can) == 0 && has(hypervisor.CanStart) && has(hypervisor.CanStartAgain) {
		can = append(can, "only stop and start")
	} else if len(can) == 0 {
		can = append(can, "only keep it as it is")
	}
	if has(hypervisor.CanCopyDisks) {
		can = append(can, "snapshot")
	}
	return strings.Join(can, ", ")
}

// explain returns sentences for obstacles, one for each cause.
func explain(obstacles []hypervisor.Obstacle) (sentences []string) {
	for i, o := range obstacles {
		if slices.ContainsFunc(obstacles[:i], func(earlier hypervisor.Obstacle) bool { return earlier.Why == o.Why }) {
			continue
		}
		var lacks []string
		for _, same := range obstacles[i:] {
			if same.Why == o.Why && !slices.Contains(lacks, string(same.Prevents)) {
				lacks = append(lacks, string(same.Prevents))
			}
		}
		sentence := "Can't " + strings.Join(lacks, " or ") + ": " + o.Why + "."
		if o.Maybe {
			sentence = "May not" + strings.TrimPrefix(sentence, "Can't")
		}
		if o.Cure != "" {
			sentence += " Remedy: " + o.Cure + "."
		}
		sentences = append(sentences, sentence)
	}
	return sentences
}

// sizeOf returns the size of a guest. A root disk that isn't a file of its own doesn't count.
func sizeOf(g *discover.Guest) spec.Flavor {
	want := spec.Flavor{VCPUs: g.Found.VCPUs, RAM: spec.MiB(g.Found.MemoryMiB)} // as at its next start
	root := slices.IndexFunc(g.Found.Disks, func(d hypervisor.FoundDisk) bool { return !d.CDROM })
	if root >= 0 && discover.Owns(g.Found.Disks[root]) {
		want.Disk = spec.MiB((g.Found.Disks[root].Bytes + 1<<20 - 1) >> 20)
	}
	return want
}

func bySize(a, b *discover.Guest) int {
	x, y := sizeOf(a), sizeOf(b)
	return cmp.Or(cmp.Compare(x.VCPUs, y.VCPUs), cmp.Compare(x.RAM, y.RAM), cmp.Compare(x.Disk, y.Disk))
}

// hasSize reports whether a flavor has a size, and nothing else.
func hasSize(f, want spec.Flavor) bool {
	plain := f.Ephemeral == 0 && f.Swap == 0 && f.MaxVCPUs <= f.VCPUs && f.MaxRAM <= f.RAM && len(f.ExtraSpecs) == 0
	return plain && f.VCPUs == want.VCPUs && f.RAM == want.RAM && f.Disk == want.Disk
}

func (w *writer) flavor(g *discover.Guest) string {
	return w.flavorOfSize(sizeOf(g), w.novaFlavorName(g))
}

// flavorOfSize returns a reference to a flavor of exactly a size, and writes one if there is none. The name may be "".
func (w *writer) flavorOfSize(want spec.Flavor, name string) string {
	for _, f := range w.spec.Flavors {
		if hasSize(f, want) && !f.Address.IsDerived() && (name == "" || f.Name == name) {
			return hcltext.Reference(f.Address)
		}
	}
	ram, shortRAM := size(int64(want.RAM))
	label, body := fmt.Sprintf("c%d-m%s", want.VCPUs, shortRAM), fmt.Sprintf("vcpus = %d\nram = %s", want.VCPUs, ram)
	if disk, shortDisk := size(int64(want.Disk)); want.Disk > 0 {
		label, body = label+"-d"+shortDisk, body+"\ndisk = "+disk
	}
	if w.flavors.Len() == 0 {
		w.flavors.comment("The sizes of the guests below, named by vCPUs, memory and root disk.")
	}
	want.Address = w.labels.take("flavor", cmp.Or(name, label))
	want.Name = cmp.Or(name, want.Address.Label())
	if name != "" {
		body = "name = " + quote(name) + remark("as in Nova") + "\n" + body
		w.labels[spec.NewAddress("flavor", name)] = true
	}
	w.spec.Flavors = append(w.spec.Flavors, want)
	w.flavors.linef("%s\n%s\n}\n", header(want.Address), body)
	return string(want.Address)
}
