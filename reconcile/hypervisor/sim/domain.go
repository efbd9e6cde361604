package sim

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/novaplan/novaplan/internal/xmlpatch"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// domain is one virtual machine on one host. The journal stores the names of its exported fields.
type domain struct {
	IsHidden bool `json:",omitempty"` // since its start, a mount has hidden the files that it has open

	Def        hypervisor.Definition  // definition for the next start
	Live       *hypervisor.Definition // running or saved definition, if it differs from Def
	Persistent bool
	Power      hypervisor.Power
	Reason     string    `json:",omitempty"` // why it is paused
	BootedAt   time.Time // when the guest finishes, or finished, booting
	ShutdownAt time.Time // when the power button takes effect; zero if it wasn't pressed
	Pressed    bool      `json:",omitempty"` // the power button was pressed while the guest was paused
	Deaf       bool      `json:",omitempty"` // the guest ignores the power button
	Unready    bool      `json:",omitempty"` // see World.SetFailingBoots
	Addresses  []string  `json:",omitempty"` // reported by the guest agent
	Quiesced   bool      `json:",omitempty"` // the guest agent has frozen the file systems
	Starts     int       // boot count, which a migration preserves

	LockedUntil time.Time `json:",omitzero"`  // when a start or a managed save ends
	Ports       int       `json:",omitempty"` // see hasFreePort

	Autostart bool              `json:",omitempty"`
	Unstarted bool              `json:",omitempty"` // see hypervisor.Domain
	Mirrors   map[string]mirror `json:",omitempty"` // by the path of the copy
	Marks     []memoryMark      `json:",omitempty"`

	Keys  map[string][]string   `json:",omitempty"` // that its agent was given, by user
	Edits []hypervisor.HandEdit `json:",omitempty"` // see World.editAll
	Loose []hypervisor.Tap      `json:",omitempty"` // see World.SetNetworkMissing

	Moving *migrationState `json:",omitempty"` // the outgoing migration, if any
	job    *migration
}

// currentDef returns the running definition of an active domain, and otherwise the persistent one.
func (d *domain) currentDef() *hypervisor.Definition {
	if d.Power.Active() && d.Live != nil {
		return d.Live
	}
	return &d.Def
}

// isBusy reports whether work on the domain ends at a later time.
func (d *domain) isBusy() bool {
	return d.Moving != nil || !d.ShutdownAt.IsZero() || !d.LockedUntil.IsZero()
}

func (d *domain) describe() hypervisor.Domain {
	def := d.currentDef()
	out := hypervisor.Domain{
		UUID: def.UUID, Name: def.Name, Power: d.Power, PauseReason: d.Reason, Persistent: d.Persistent,
		VCPUs: def.VCPUs, MemoryMiB: def.MemoryMiB, Most: def.Most, NVRAM: nvramPath(def), Migrating: d.job != nil,
		TPM: tpmOf(def), CPUChoice: def.CPUChoice,
		SPICE: def.SPICE, Autostart: d.Autostart, Drives: slices.Clone(def.Drives), Held: d.Reason == pausedByStart,
	}
	out.Binding, out.MostVolumes, out.Edits = bindingOf(def), d.mostVolumes(), d.handEdits()
	for _, device := range def.Devices {
		device.Name = ""
		out.Devices = append(out.Devices, device)
	}
	out.Taps = slices.Clone(d.Loose) // The others would only slow large simulations down.
	now := hardwareOf(def)
	out.Disks, out.MACs, out.Plugs = now.Disks, now.MACs, now.Plugs
	if d.Persistent && def != &d.Def {
		out.Binding = out.Binding.WithNext(bindingOf(&d.Def))
		if next := hardwareOf(&d.Def); !next.Equal(now) {
			out.Next = &next
		}
	}
	if def.Stamp != (hypervisor.Stamp{}) {
		stamp := def.Stamp
		out.Stamp = &stamp
	}
	if def.Stamp.Adopted {
		_, out.Digest = documentOf(d.Def)
		out.Unstarted = d.Unstarted && !d.Power.Active()
	}
	return out
}

func hardwareOf(def *hypervisor.Definition) hypervisor.Hardware {
	h := hypervisor.Hardware{VCPUs: def.VCPUs, MemoryMiB: def.MemoryMiB}
	h.Disks = slices.Grow(h.Disks, len(def.Disks))
	for _, disk := range def.Disks {
		h.Disks = append(h.Disks, disk.Path)
	}
	for _, nic := range def.NICs {
		h.MACs = append(h.MACs, nic.MAC)
		h.Plugs = append(h.Plugs, nic.Plug())
	}
	return h
}

// cloneDefinition copies a definition, so that it shares no slices or maps with the caller's.
func cloneDefinition(def hypervisor.Definition) hypervisor.Definition {
	def.Disks = slices.Clone(def.Disks)
	def.NICs, def.Devices = slices.Clone(def.NICs), slices.Clone(def.Devices)
	def.Drives, def.Boot = slices.Clone(def.Drives), slices.Clone(def.Boot)
	def.Patch, def.Patched = slices.Clone(def.Patch), slices.Clone(def.Patched)
	if def.Properties != nil {
		properties := make(map[string]string, len(def.Properties))
		maps.Copy(properties, def.Properties)
		def.Properties = properties
	}
	return def
}

// ListDomains returns the host's domains in order of name.
func (c *conn) ListDomains(ctx context.Context) ([]hypervisor.Domain, error) {
	return call(ctx, c, "ListDomains", func(*txn) ([]hypervisor.Domain, error) {
		return c.host.describeDomains(), nil
	})
}

func (h *host) describeDomains() []hypervisor.Domain {
	sorted := slices.AppendSeq(make([]*domain, 0, len(h.domains)), maps.Values(h.domains))
	slices.SortFunc(sorted, func(a, b *domain) int {
		return strings.Compare(a.currentDef().Name, b.currentDef().Name)
	})
	list := make([]hypervisor.Domain, len(sorted))
	for i, d := range sorted {
		list[i] = d.describe()
	}
	return list
}

// GetDomain returns one domain.
func (c *conn) GetDomain(ctx context.Context, uuid string) (hypervisor.Domain, error) {
	return call(ctx, c, "GetDomain", func(*txn) (hypervisor.Domain, error) {
		d, err := c.host.findDomain(uuid)
		if err != nil {
			return hypervisor.Domain{}, err
		}
		return d.describe(), nil
	})
}

func (h *host) findDomain(uuid string) (*domain, error) {
	d := h.domains[uuid]
	if d == nil {
		return nil, fmt.Errorf("domain %s: %w", uuid, hypervisor.ErrNotFound)
	}
	return d, nil
}

// DefineDomain creates or replaces a definition. It is refused while the domain is being migrated.
func (c *conn) DefineDomain(ctx context.Context, def hypervisor.Definition) error {
	def = cloneDefinition(def)
	_, err := call(ctx, c, "DefineDomain", func(t *txn) (none, error) {
		t.letWrite(c.host, def.UUID)
		return none{}, c.host.define(t, cloneDefinition(def))
	})
	return err
}

func (h *host) define(t *txn, def hypervisor.Definition) (err error) {
	if def.Stamp.Adopted {
		if def, err = h.amended(def); err != nil {
			return err
		}
	}
	if def.UUID == "" || def.Name == "" || strings.Contains(def.Name, "/") {
		return fmt.Errorf("domain %q: %w: needs a name without slashes and a UUID", def.Name, hypervisor.ErrRefused)
	}
	if def.VCPUs < 1 || def.MemoryMiB < 1 {
		return fmt.Errorf("domain %s: %w: needs vCPUs and memory", def.Name, hypervisor.ErrRefused)
	}
	if err := checkStamp(def.Stamp); err != nil {
		return fmt.Errorf("domain %s: %w", def.Name, err)
	}
	if err := def.CheckPinning(); err != nil {
		return fmt.Errorf("domain %s: %w: %w", def.Name, hypervisor.ErrRefused, err)
	}
	if err := h.checkDisplay(&def); err != nil {
		return err
	}
	for i, e := range def.Patch { // There is no XML here that a path could fail to match.
		if err := xmlpatch.CheckForDomain(xmlpatch.Edit(e)); err != nil {
			return fmt.Errorf("domain %s: %w: xml_patch %d: %w", def.Name, hypervisor.ErrRefused, i+1, err)
		}
	}
	if other, taken := h.names[def.Name]; taken && other != def.UUID {
		return fmt.Errorf("domain %s: %w with UUID %s", def.Name, hypervisor.ErrExists, other)
	}
	d := h.domains[def.UUID]
	switch {
	case d == nil:
		d = &domain{Power: hypervisor.PowerOff, Deaf: h.Deaf, Unstarted: def.Stamp.Adopted}
		h.domains[def.UUID] = d
		h.names[def.Name] = def.UUID
	case d.Def.Name != def.Name:
		return fmt.Errorf("domain %s: UUID %s %w as %s", def.Name, def.UUID, hypervisor.ErrExists, d.Def.Name)
	case d.isMigrating():
		return fmt.Errorf("domain %s: %w: a migration protects it", def.Name, hypervisor.ErrRefused)
	case d.Power != hypervisor.PowerOff && d.Live == nil:
		live := d.Def
		d.Live = &live
	}
	d.Edits, d.Autostart = d.editsAfter(&def), d.Autostart && def.Stamp.Adopted
	def.Edits, def.DropEdits = nil, false
	d.Def, d.Persistent = def, true
	h.setFilters(t, def.UUID, def.NICs)
	t.logDomain(h, def.UUID)
	return nil
}

// isMigrating reports whether the domain is the source or destination of a migration.
func (d *domain) isMigrating() bool { return d.job != nil || d.Power == hypervisor.PowerIncoming }

// SetStamp replaces the stamp of both definitions.
func (c *conn) SetStamp(ctx context.Context, uuid string, stamp hypervisor.Stamp) error {
	return c.updateDomain(ctx, "SetStamp", uuid, func(_ *txn, d *domain) error {
		if d.isMigrating() {
			return fmt.Errorf("%w: a migration protects it", hypervisor.ErrRefused)
		}
		if err := checkStamp(stamp); err != nil {
			return err
		}
		d.Def.Stamp = stamp
		if d.Live != nil {
			d.Live.Stamp = stamp
		}
		return nil
	})
}

// maxStampRecord is the limit that the hypervisor port sets for Stamp.Record, in bytes.
const maxStampRecord = 16 << 10

func checkStamp(stamp hypervisor.Stamp) error {
	if len(stamp.Record) > maxStampRecord {
		return fmt.Errorf("%w: the stamp's record has %d bytes, more than %d",
			hypervisor.ErrRefused, len(stamp.Record), maxStampRecord)
	}
	return nil
}

// updateDomain runs f on a domain and journals the result.
func (c *conn) updateDomain(ctx context.Context, method, uuid string, f func(*txn, *domain) error) error {
	_, err := call(ctx, c, method, func(t *txn) (none, error) {
		d, err := c.host.findDomain(uuid)
		if err != nil {
			return none{}, err
		}
		if !d.LockedUntil.IsZero() && method != "DestroyDomain" {
			return none{}, fmt.Errorf("domain %s: %w: a job has its lock", d.Def.Name, hypervisor.ErrState)
		}
		t.letWrite(c.host, uuid)
		if err := f(t, d); err != nil {
			return none{}, fmt.Errorf("domain %s: %w", d.Def.Name, err)
		}
		t.logDomain(c.host, uuid)
		return none{}, nil
	})
	return err
}

// UndefineDomain removes the definition of a domain that is off.
func (c *conn) UndefineDomain(ctx context.Context, uuid string) error {
	return c.updateDomain(ctx, "UndefineDomain", uuid, func(t *txn, d *domain) error {
		if d.Power.Active() {
			return fmt.Errorf("%w: it is %s", hypervisor.ErrState, d.Power)
		}
		c.host.removeDomain(uuid)
		c.host.setFilters(t, uuid, nil)
		if file := nvramPath(&d.Def); file != "" {
			t.putNVRAM(c.host, file, nil)
		}
		return nil
	})
}

// removeDomain removes a domain from the host.
func (h *host) removeDomain(uuid string) {
	if d := h.domains[uuid]; d != nil {
		delete(h.names, d.Def.Name)
		delete(h.domains, uuid)
	}
}
