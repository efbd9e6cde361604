package sim

import (
	"cmp"
	"errors"
	"io"
	"maps"
	"slices"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim/packed"
)

// A checkpoint also stores what an observation asks of each host: a summary, and two lists. They are much smaller than
// the host's part, which a copy of a world reads only if a call needs more. They follow from the parts, so those of
// another version are passed over.

// summaryVersion must be raised when a part gives other summaries or lists than before, with the same fields.
const summaryVersion = 1

// summary is a host without its domains and volumes.
type summary struct {
	Version  int
	Host     string
	Record   hostState
	Busy     bool // work is in progress, so its part must be read
	Networks []hypervisor.Network
	Load     guestLoad
	Pools    []poolSummary
}

type poolSummary struct {
	Path   string
	Record poolState
	Used   int64
}

func (h *host) summarize() summary {
	s := summary{Version: summaryVersion, Host: h.name, Record: h.hostState}
	s.Networks, s.Load = h.usedNetworks(), h.guestLoad()
	for _, d := range h.domains {
		s.Busy = s.Busy || d.isBusy()
	}
	for _, p := range h.pools {
		s.Pools = append(s.Pools, poolSummary{p.path, p.poolState, p.used})
	}
	return s
}

// listAll returns the domains, and the volumes of all pools, with only what observe.ListLender promises.
func (h *host) listAll() (domains []hypervisor.Domain, volumes []hypervisor.Volume) {
	domains = h.describeDomains()
	for i := range domains {
		if stamp := domains[i].Stamp; stamp != nil {
			stamp.Fleet, stamp.Instance, stamp.Request, stamp.Record = "", "", "", ""
		}
	}
	for _, at := range slices.Sorted(maps.Keys(h.pools)) {
		for _, v := range h.pools[at].describeVolumes() {
			volumes = append(volumes, hypervisor.Volume{Path: v.Path, Bytes: v.Bytes, Allocated: v.Allocated})
		}
	}
	return domains, volumes
}

// writeSummarized writes four streams: the summaries of all hosts as one value, and then lists and parts in turns.
func (w *World) writeSummarized(out io.Writer) error {
	var summaries []summary
	for _, h := range w.completeHosts() {
		summaries = append(summaries, h.summarize())
	}
	if err := packed.NewWriter[[]summary](out).Write(&summaries); err != nil {
		return err
	}
	domains, volumes := packed.NewWriter[[]hypervisor.Domain](out), packed.NewWriter[[]hypervisor.Volume](out)
	parts := packed.NewWriter[part](out)
	return w.writeParts(func(p *part) error {
		var d []hypervisor.Domain
		var v []hypervisor.Volume
		if !p.Last {
			d, v = w.hosts[p.Host].listAll()
		}
		return errors.Join(domains.Write(&d), volumes.Write(&v), parts.Write(p))
	})
}

func (w *World) readSummarized(in *io.SectionReader, lazily bool) error {
	var summaries []summary
	first, parts := packed.NewReader[[]summary](in), packed.NewReader[part](in)
	domains, volumes := packed.NewReader[[]hypervisor.Domain](in), packed.NewReader[[]hypervisor.Volume](in)
	readSummaries, err := first.Skip()
	if err == nil && lazily && first.HasSameFields() {
		err = readSummaries(&summaries)
	}
	for i := 0; err == nil; i++ {
		readDomains, domainsErr := domains.Skip()
		readVolumes, volumesErr := volumes.Skip()
		readPart, partErr := parts.Skip()
		if err = cmp.Or(domainsErr, volumesErr, partErr); err != nil {
			break
		}
		if i == 0 && !(domains.HasSameFields() && volumes.HasSameFields() && parts.HasSameFields()) {
			summaries = nil
		}
		if i < len(summaries) && summaries[i].Version == summaryVersion && !summaries[i].Busy {
			w.addUnread(&unreadHost{&summaries[i], w, readDomains, readVolumes, readPart})
			continue
		}
		var p part
		if err = readPart(&p); err == nil {
			if w.addPart(&p); p.Last {
				break
			}
		}
	}
	return err
}

// unreadHost stands for the domains, filters and volumes of a host that is known only by its summary.
type unreadHost struct {
	*summary
	world       *World
	readDomains func(*[]hypervisor.Domain) error
	readVolumes func(*[]hypervisor.Volume) error
	readPart    func(*part) error
}

func (w *World) addUnread(u *unreadHost) {
	h := w.host(u.Host)
	h.hostState, h.unread = u.Record, u
	for _, saved := range u.Pools {
		p := h.pool(saved.Path)
		p.poolState, p.used = saved.Record, saved.Used
	}
}

// complete reads what a summary has left out. A failure breaks the world.
func (h *host) complete() {
	u := h.unread
	if h.unread = nil; u == nil {
		return
	}
	var p part
	if err := u.readPart(&p); err == nil {
		u.world.addPart(&p)
	} else if u.world.broken == nil {
		u.world.broken = explainCheckpoint(err)
	}
}

// completeHosts returns all hosts, complete and in order of name.
func (w *World) completeHosts() []*host {
	hosts := make([]*host, 0, len(w.hosts))
	for _, name := range w.hostNames() {
		hosts = append(hosts, w.host(name))
	}
	return hosts
}
