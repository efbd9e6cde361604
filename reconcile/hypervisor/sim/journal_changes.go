package sim

import (
	"encoding/json"
	"fmt"
	"maps"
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
	h.listed.forget()
	h.used.forget()
	if d := h.domains[uuid]; d != nil {
		t.logChange("domain", h.name, uuid, d)
	} else {
		t.logChange("domain", h.name, uuid, nil)
	}
	h.emit(t, hypervisor.Event{Kind: hypervisor.EventDomain, UUID: uuid})
}

func (t *txn) logPool(p *pool) { t.logChange("pool", p.host, p.path, p.poolState) }

func (t *txn) logVolume(p *pool, name string) {
	p.listed.forget()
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
		h := w.host(c.Host)
		delete(h.domains, c.ID)
		if c.Value == nil {
			return nil
		}
		d := &domain{}
		h.domains[c.ID] = d
		return json.Unmarshal(c.Value, d)
	case "filters":
		return restoreFilters(w.host(c.Host), c)
	case "pool":
		return decodeReplacing(&w.poolOf(c.Host, c.ID).poolState, c.Value)
	case "volume":
		p := w.poolOf(c.Host, path.Dir(c.ID))
		delete(p.volumes, path.Base(c.ID))
		if c.Value == nil {
			return nil
		}
		v := &volume{}
		p.volumes[path.Base(c.ID)] = v
		return json.Unmarshal(c.Value, v)
	case "violation":
		return decodeAppending(&w.violations, c.Value)
	case "deletion":
		return decodeAppending(&w.deletions, c.Value)
	}
	return fmt.Errorf("unknown kind of change: written by a later version?")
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

// reindex rebuilds the state that isn't journalled and schedules the work in progress.
func (w *World) reindex() {
	domains := 0
	for _, h := range w.hosts {
		domains += len(h.domains)
	}
	// Each domain has about one entry in these maps, and growing them would take longer than filling them.
	w.locks, w.runs = make(map[diskLock]lockOwner, domains), make(map[string][]string, domains)
	w.written = make(map[string]uint64, domains)
	for _, p := range w.shared {
		p.recountUsed()
		w.restoreRunCounts(p)
	}
	for _, name := range w.hostNames() {
		h := w.hosts[name]
		for _, p := range h.pools {
			p.recountUsed()
			w.restoreRunCounts(p)
		}
		for uuid, d := range h.domains {
			h.names[d.Def.Name] = uuid
		}
	}
	// This transaction isn't journalled, because the journal is attached later.
	t := &txn{w: w, now: now()}
	for _, name := range w.hostNames() {
		h := w.hosts[name]
		for _, uuid := range slices.Sorted(maps.Keys(h.domains)) {
			w.restoreActivity(t, h, uuid, h.domains[uuid])
		}
	}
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

// restoreActivity restores a domain's disk locks and its pending shutdown or migration after a replay.
func (w *World) restoreActivity(t *txn, h *host, uuid string, d *domain) {
	if d.Power == hypervisor.PowerRunning || d.Power == hypervisor.PowerPaused {
		for _, lock := range w.locksOf(h, d.currentDef()) {
			if _, taken := w.locks[lock]; !taken {
				w.locks[lock] = lockOwner{h.name, uuid}
			}
		}
		w.runs[uuid] = append(w.runs[uuid], h.name)
	}
	if !d.ShutdownAt.IsZero() {
		w.scheduleShutdown(h, uuid, d)
	}
	if moving := d.Moving; moving != nil {
		m := &migration{
			migrationState: *moving, source: h, dest: w.host(moving.Dest), uuid: uuid, done: make(chan struct{}),
		}
		m.attach(w, d)
	}
}
