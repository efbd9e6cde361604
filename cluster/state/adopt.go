package state

import (
	"path"
	"reflect"
	"slices"

	"github.com/google/uuid"

	"github.com/novaplan/novaplan/spec"
)

// DiskData is the role of every disk of an adopted guest but its boot disk.
const DiskData = "data"

// Again is the kind of an Adopt that only stamps a recorded guest, whose definition somebody has replaced.
const Again Kind = "again"

// Found is the recorded definition of an adopted guest's domain. Its definition on the host is the authority.
type Found struct {
	// Document is that definition, opaque and without passwords. It is used only if the host has lost the domain.
	Document  []byte     `json:"document,omitempty"`
	Digest    string     `json:"digest"` // of the definition
	Obstacles []Obstacle `json:"obstacles,omitempty"`
	// Autostart is set while the domain has libvirt's autostart. MovedOff is set if a guest with Instance.Autostart was
	// moved while it was off, and wasn't seen running since: it looks as after a reboot.
	Autostart bool `json:"autostart,omitempty"`
	MovedOff  bool `json:"moved_off,omitempty"`
	// TPM is the version of its emulated TPM, if the state of that can be copied.
	TPM string `json:"tpm,omitempty"`
	// Nova is set while the domain is as OpenStack Nova made it.
	Nova bool `json:"nova,omitempty"`
	// StartJudged is set if Obstacles include those to its next start.
	StartJudged bool `json:"start_judged,omitempty"`
}

// Ability is something that novaplan does with guests; see hypervisor.Ability.
type Ability string

// The abilities that an adopted guest may lack.
const (
	CanMove       Ability = "move"
	CanMoveLive   Ability = "migrate live"
	CanMoveCold   Ability = "move while off"
	CanChangePool Ability = "change pools"
	CanCopyDisks  Ability = "snapshot"
	CanSetCPUs    Ability = "change vCPUs"
	CanSetRAM     Ability = "change memory"
)

// Obstacle is the reason why an adopted guest lacks an ability.
type Obstacle struct {
	Prevents Ability `json:"prevents"`
	Why      string  `json:"why"`
	Cure     string  `json:"cure,omitempty"`
	// Subject is the part of the guest that it is about, as ignore_obstacles names it. Maybe is set if the host can't
	// tell whether the ability is lacking.
	Subject string `json:"subject,omitempty"`
	Maybe   bool   `json:"maybe,omitempty"`
	// NetworkDisk is set if the obstacle is a disk that a server outside the declared pools provides. The record holds
	// nothing else about such a disk, because it has no path.
	NetworkDisk bool `json:"network_disk,omitempty"`
}

// Lack returns what the obstacle prevents: "can't move" or "may not start again".
func (o Obstacle) Lack() string {
	if o.Maybe {
		return "may not " + string(o.Prevents)
	}
	return "can't " + string(o.Prevents)
}

// Problem returns the obstacle as a clause without its cure.
func (o Obstacle) Problem() string { return o.Lack() + ": " + o.Why }

// String returns the obstacle as a clause: "can't move: vdd is a block device (...)".
func (o Obstacle) String() string {
	text := o.Problem()
	if o.Cure != "" {
		text += " (" + o.Cure + ")"
	}
	return text
}

// Lacks returns the first obstacle to an ability, or nil. Only adopted guests and those with a patch or devices have
// any.
func (in *Instance) Lacks(ability Ability) *Obstacle {
	if ability == CanMove {
		if o := in.PatchObstacle(); o != nil {
			return o
		}
	}
	if in.Found != nil {
		for i, o := range in.Found.Obstacles {
			if o.Prevents == ability {
				return &in.Found.Obstacles[i]
			}
		}
	}
	return nil
}

// PoolOf returns the pool that holds one of the instance's disks.
func (in *Instance) PoolOf(d Disk) Pool {
	switch {
	case d.IsVolume():
		return d.Volume.Pool
	case d.Pool.Path != "":
		return d.Pool
	}
	return in.Pool
}

// WithFound returns a copy of an adopted guest with the disks that its domain has now. Volumes are kept, and so are a
// disk's recorded attributes other than its size.
func (st State) WithFound(in *Instance, found *Found, disks []Disk) *Instance {
	next := *in
	next.Found, next.Disks = found, nil
	for _, d := range disks {
		known := slices.IndexFunc(in.Disks, func(had Disk) bool { return had.Path == d.Path })
		switch {
		case known >= 0 && in.Disks[known].IsVolume(), known < 0 && st.isVolumeFile(d.Path):
			continue
		case known >= 0 && (d.Borrowed || !in.Disks[known].IsBorrowedDevice()): // Its pool may have been declared.
			d.Found, d.Pool = in.Disks[known].Found, in.PoolOf(in.Disks[known])
			d.FirstPath = in.Disks[known].FirstPath
		default:
			d.Pool = st.poolAt(path.Dir(d.Path))
		}
		next.Disks = append(next.Disks, d)
	}
	if own := slices.IndexFunc(next.Disks, func(d Disk) bool { return !d.Borrowed }); own >= 0 {
		next.Pool = next.Disks[own].Pool
	} else if next.Pool.Path == "" {
		next.Pool = st.poolAt(DefaultPool)
	}
	for i := range next.Disks {
		if next.Disks[i].Pool == next.Pool {
			next.Disks[i].Pool = Pool{}
		}
	}
	next.Disks = append(next.Disks, in.AttachedVolumes()...)
	return &next
}

// poolAt returns the pool for a folder. It is shared only if the spec says so.
func (st State) poolAt(dir string) Pool {
	p := Pool{Path: st.PoolPath(dir)}
	if st.Desired != nil {
		p.Shared = (&transition{State: st}).isPoolShared(p)
	}
	return p
}

func (st State) isVolumeFile(file string) bool {
	for _, v := range st.Volumes.All() {
		if v.Path == file {
			return true
		}
	}
	return false
}

// syncedDisks returns disks with the pools that the spec calls shared now, or nil if nothing changes.
func (t *transition) syncedDisks(disks []Disk) (synced []Disk) {
	for i := range disks {
		p := disks[i].Pool
		if disks[i].IsVolume() && t.Level >= levelAdoption { // A migration goes by it.
			p = disks[i].Volume.Pool
		}
		if p.Path == "" || t.isPoolShared(p) == p.Shared {
			continue
		}
		if synced == nil {
			synced = slices.Clone(disks)
		}
		if synced[i].IsVolume() {
			synced[i].Volume.Pool.Shared = !p.Shared
		} else {
			synced[i].Pool.Shared = !p.Shared
		}
	}
	return synced
}

// Refresh records the current definition of an adopted guest. People go on editing it with other tools, and an external
// snapshot even changes the path of a disk.
type Refresh struct {
	Instance spec.Address `json:"instance"`
	UUID     string       `json:"uuid"`
	// Generation is the instance's when the host was read. If an operation has raised it since, nothing is recorded.
	Generation uint64 `json:"generation"`
	Found      Found  `json:"found"`
	Disks      []Disk `json:"disks,omitempty"`
	Machine    string `json:"machine,omitempty"`
	CPU        string `json:"cpu,omitempty"`
	// Autostart, if set, makes the command one for a guest that novaplan built or that has AskedAutostart, of which it
	// records nothing else.
	Autostart *bool `json:"autostart,omitempty"`
}

// refreshed returns the instance as c describes it, or nil if c is outdated, brings nothing new, or names a
// FormerDisk.
func (st State) refreshed(c *Refresh) *Instance {
	in, ok := st.Instances.Get(string(c.Instance))
	if !ok || in.UUID != c.UUID || in.Generation != c.Generation || in.Phase != Active || st.Busy(in.Address) != nil {
		return nil
	}
	if c.Autostart != nil {
		return st.withAutostart(in, *c.Autostart)
	}
	if in.Found == nil || st.FormerDisk(in, c.Disks) != "" {
		return nil
	}
	var files []string
	for _, d := range c.Disks {
		files = append(files, d.Path)
	}
	if len(st.findEditsOfChains(in, files, nil)) > 0 {
		return nil
	}
	next := st.WithFound(in, new(c.Found), c.Disks)
	next.Machine, next.CPU = c.Machine, c.CPU
	if reflect.DeepEqual(next, in) {
		return nil
	}
	return next
}

// Refreshed returns the state as if c had been committed, and whether that changes anything.
func (st State) Refreshed(c *Refresh) (State, bool) {
	next := st.refreshed(c)
	if next == nil {
		return st, false
	}
	t := transition{State: st}
	t.setInstance(next)
	return t.State, true
}

func (t *transition) refresh(c *Refresh) *Refusal {
	if refused := t.requireLevel(levelAdoption); refused != nil {
		return refused
	}
	if next := t.refreshed(c); next != nil {
		t.setInstance(next)
		t.followChains(next)
	}
	return nil
}

// Brings reports whether an operation adds its Build to the record when it starts.
func (o *Operation) Brings() bool { return o.Action == Create || o.Action == Adopt && o.Kind != Again }

// prepareAdoption checks an adoption, and gives the guest the next incarnation of its address.
func (t *transition) prepareAdoption(op *Operation, c *Approve) *Refusal {
	if refused := t.requireLevel(levelAdoption); refused != nil || op.Kind == Again {
		return refused
	}
	if op.Build == nil || op.Build.Found == nil || uuid.Validate(op.Build.UUID) != nil || op.Instance.Tenant() != "" {
		return refuse(Invalid, "operation %s: only the host stack adopts, and only what was found", op.ID)
	}
	refused := t.prepareCreate(op, c)
	if last, known := t.Forgotten.Get(op.Build.UUID); known && refused == nil {
		op.Build.Generation = max(op.Build.Generation, last+2) // An abandoned migration may have defined last+1.
	}
	return refused
}

// noteForgotten keeps the generation of a guest that is given back. If it is adopted again, the definitions that other
// hosts still have of it must count as older. Its room counts as foreign at once, because it stays on its host.
func (t *transition) noteForgotten(in *Instance) {
	if t.Level >= levelIdentity {
		t.Forgotten = t.Forgotten.With(in.UUID, in.Generation)
	}
	if _, known := t.Hosts.Get(string(in.Host)); known && t.Level >= levelRealSize {
		h := t.hostCopy(in.Host)
		room := Usage{VCPUs: in.Size.VCPUs, MemoryMiB: in.Size.MemoryMiB, Instances: 1}
		h.Inventory.Foreign = h.Inventory.Foreign.Plus(room)
		t.Hosts = t.Hosts.With(string(in.Host), h)
	}
}

// recordAdoption makes an adopted guest active. Its host's inventory still counts it as foreign until the next one is
// recorded, which would keep others off a host that has room.
func (t *transition) recordAdoption(op *Operation) {
	if op.Kind == Again {
		return
	}
	t.setPhase(op.Instance, Active)
	adopted, _ := t.Instances.Get(string(op.Instance))
	t.followChains(adopted)
	t.Forgotten = t.Forgotten.Without(op.Build.UUID)
	h := t.hostCopy(op.To)
	foreign := &h.Inventory.Foreign
	foreign.VCPUs, foreign.MemoryMiB = max(0, foreign.VCPUs-op.Size.VCPUs), max(0, foreign.MemoryMiB-op.Size.MemoryMiB)
	foreign.Instances = max(0, foreign.Instances-1)
	t.Hosts = t.Hosts.With(string(op.To), h)
}
