package sim

import (
	"encoding/json"
	"fmt"
	"path"
	"slices"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// logChange adds an object's new state to the transaction's journal line.
func (t *txn) logChange(kind, hostName, id string, value any) {
	if t.w.journal == nil {
		return
	}
	err := t.w.journal.add(changeOf[any]{Kind: kind, Host: hostName, ID: id, Value: value})
	if err != nil && t.w.broken == nil {
		t.w.broken = err
	}
}

func (t *txn) logHost(h *host) { t.logChange("host", h.name, "", h.hostState) }

// logDomain journals a domain that was changed or removed, and emits an event for it.
func (t *txn) logDomain(h *host, uuid string) {
	t.noteDomain(h, uuid)
	if d := h.domains[uuid]; d != nil {
		d.loseMarks()
		t.logChange("domain", h.name, uuid, d)
	} else {
		t.logChange("domain", h.name, uuid, nil)
	}
	h.emit(t, hypervisor.Event{Kind: hypervisor.EventDomain, UUID: uuid})
}

func (t *txn) logPool(p *pool) { t.logChange("pool", p.host, p.path, p.poolState) }

func (t *txn) logVolume(p *pool, name string) {
	t.noteFile(p, name)
	if v := p.volumes[name]; v != nil {
		t.logChange("volume", p.host, path.Join(p.path, name), v)
	} else {
		t.logChange("volume", p.host, path.Join(p.path, name), nil)
	}
}

// applyChange applies one change from the journal.
func (w *World) applyChange(c change) error {
	switch c.Kind {
	case "host":
		return decodeReplacing(&w.host(c.Host).hostState, c.Value)
	case "domain":
		return restoreDomain(w.host(c.Host), c)
	case "filters":
		return restoreFilters(w.host(c.Host), c)
	case "pool":
		return decodeReplacing(&w.poolOf(c.Host, c.ID).poolState, c.Value)
	case "volume":
		return restoreVolume(w.poolOf(c.Host, path.Dir(c.ID)), c)
	case "violation":
		return decodeAppending(&w.violations, c.Value)
	case "deletion":
		return decodeAppending(&w.deletions, c.Value)
	}
	return fmt.Errorf("unknown kind of change: written by a later version?")
}

func restoreDomain(h *host, c change) error {
	h.removeDomain(c.ID)
	if c.Value == nil {
		return nil
	}
	d := &domain{}
	err := json.Unmarshal(c.Value, d)
	h.domains[c.ID], h.names[d.Def.Name] = d, c.ID
	return err
}

func restoreVolume(p *pool, c change) error {
	name := path.Base(c.ID)
	if old := p.volumes[name]; old != nil {
		p.used -= old.Allocated
		delete(p.volumes, name)
	}
	if c.Value == nil {
		return nil
	}
	v := &volume{}
	err := json.Unmarshal(c.Value, v)
	p.volumes[name] = v
	p.used += v.Allocated
	return err
}

// decodeReplacing decodes into a fresh value. Decoding over the old one would keep the fields that the JSON omits.
func decodeReplacing[T any](target *T, value json.RawMessage) error {
	var v T
	err := json.Unmarshal(value, &v)
	*target = v
	return err
}

func decodeAppending[T any](list *[]T, value json.RawMessage) error {
	var v T
	err := json.Unmarshal(value, &v)
	*list = append(*list, v)
	return err
}

// poolOf returns the pool of a host, or the shared one when host is "".
func (w *World) poolOf(host, at string) *pool {
	if host == "" {
		return w.sharedPool(at)
	}
	return w.host(host).pool(at)
}

// resume indexes a replayed world, schedules the work that was in progress when the journal ended, and runs the tasks
// that have become due.
func (w *World) resume() {
	w.guests = w.indexGuests()
	for _, h := range w.sortedHosts() {
		w.scheduleLeaseLoss(h)
		var busy []string
		for uuid, d := range h.domains {
			if d.isBusy() {
				busy = append(busy, uuid)
			}
		}
		slices.Sort(busy)
		for _, uuid := range busy {
			w.restoreActivity(h, uuid, h.domains[uuid])
		}
	}
	// This transaction isn't journalled, because the journal is attached later.
	t := &txn{w: w, now: now()}
	w.runDueTasks(t)
	for _, f := range t.after {
		f()
	}
}

func (p *pool) recountUsed() {
	p.used = 0
	for _, v := range p.volumes {
		p.used += v.Allocated
	}
}

// restoreActivity restores a domain's pending shutdown or migration after a replay.
func (w *World) restoreActivity(h *host, uuid string, d *domain) {
	if !d.ShutdownAt.IsZero() {
		w.scheduleShutdown(h, uuid, d)
	}
	if !d.LockedUntil.IsZero() {
		w.scheduleTransition(h, uuid, d)
	}
	if moving := d.Moving; moving != nil {
		m := &migration{
			migrationState: *moving, source: h, dest: w.host(moving.Dest), uuid: uuid, done: make(chan struct{}),
		}
		m.attach(w, d)
	}
}
