package sim

import (
	"cmp"
	"context"
	"errors"
	"io"
	"path"
	"slices"
	"sync"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim/packed"
)

// A checkpoint also stores what an observation asks of each host: a summary, and listings. They are a sixth as large as
// the host's part, which a copy of a world reads only if a call needs more. They follow from the parts, so those of
// another version are passed over.

// summaryVersion must be raised when a part gives other summaries or listings than before, with the same fields.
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

// listings are the domains of a host, and the volumes of its pools in the order of the summary.
type listings struct {
	Domains []hypervisor.Domain   // see observe.DomainPeeker
	Volumes [][]hypervisor.Volume // see observe.VolumePeeker; the names are taken from the paths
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

func (h *host) listAll(pools []poolSummary) *listings {
	l := &listings{Domains: h.describeDomains()}
	for i := range l.Domains {
		if stamp := l.Domains[i].Stamp; stamp != nil {
			stamp.Fleet, stamp.Instance, stamp.Request, stamp.Record = "", "", "", ""
		}
	}
	for _, p := range pools {
		volumes := h.pools[p.Path].describeVolumes()
		for i, v := range volumes {
			volumes[i] = hypervisor.Volume{Path: v.Path, Bytes: v.Bytes, Allocated: v.Allocated}
		}
		l.Volumes = append(l.Volumes, volumes)
	}
	return l
}

// writeSummarized writes three streams: the summaries of all hosts as one value, and then listings and parts in turns.
func (w *World) writeSummarized(out io.Writer) error {
	var summaries []summary
	for _, h := range w.completeHosts() {
		summaries = append(summaries, h.summarize())
	}
	if err := packed.NewWriter[[]summary](out).Write(&summaries); err != nil {
		return err
	}
	lists, parts := packed.NewWriter[listings](out), packed.NewWriter[part](out)
	return w.writeParts(func(p *part) error {
		l := &listings{}
		if !p.Last {
			l, summaries = w.hosts[p.Host].listAll(summaries[0].Pools), summaries[1:]
		}
		return errors.Join(lists.Write(l), parts.Write(p))
	})
}

func (w *World) readSummarized(in *io.SectionReader, lazily bool) error {
	var summaries []summary
	first, lists, parts := packed.NewReader[[]summary](in), packed.NewReader[listings](in), packed.NewReader[part](in)
	readSummaries, err := first.Skip()
	if err == nil && lazily && first.HasSameFields() {
		err = readSummaries(&summaries)
	}
	if err != nil {
		return err
	}
	for i := 0; ; i++ {
		readListings, listingsErr := lists.Skip()
		readPart, err := parts.Skip()
		if err = cmp.Or(listingsErr, err); err != nil {
			return err
		}
		if i == 0 && !(lists.HasSameFields() && parts.HasSameFields()) {
			summaries = nil
		}
		if i < len(summaries) && summaries[i].Version == summaryVersion && !summaries[i].Busy {
			w.addSummarized(&summaries[i], readListings, readPart)
			continue
		}
		var p part
		if err := readPart(&p); err != nil {
			return err
		}
		if w.addPart(&p); p.Last {
			return nil
		}
	}
}

// unreadHost stands for the domains, filters and volumes of a host that is known only by its summary.
type unreadHost struct {
	*summary
	listings func() (listings, error) // for any goroutine; the caller must not change the result
	readPart func()
}

func (w *World) addSummarized(s *summary, readListings func(*listings) error, readPart func(*part) error) {
	h := w.host(s.Host)
	h.hostState = s.Record
	for _, saved := range s.Pools {
		p := h.pool(saved.Path)
		p.poolState, p.used = saved.Record, saved.Used
	}
	h.unread = &unreadHost{
		summary:  s,
		listings: sync.OnceValues(func() (listings, error) { return decodeListings(readListings, len(s.Pools)) }),
		readPart: func() {
			var p part
			if err := readPart(&p); err == nil {
				w.addPart(&p)
			} else if w.broken == nil {
				w.broken = explainCheckpoint(err)
			}
		},
	}
}

func decodeListings(read func(*listings) error, pools int) (l listings, err error) {
	if err = read(&l); err == nil && len(l.Volumes) != pools {
		err = errors.New("a pool has no listing")
	}
	for _, volumes := range l.Volumes {
		for i := range volumes {
			volumes[i].Name = path.Base(volumes[i].Path)
		}
	}
	return l, err
}

// complete reads what a summary has left out. A failure breaks the world.
func (h *host) complete() {
	if unread := h.unread; unread != nil {
		h.unread = nil
		unread.readPart()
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

// listSource returns a list, outside the world's lock, so that several hosts' listings are decoded at once.
type listSource[T any] func() ([]T, error)

func ready[T any](list []T) listSource[T] { return func() ([]T, error) { return list, nil } }

// peekList is peek for a list. If the stored one can't be read, it makes it from the host's part.
func peekList[T any](ctx context.Context, c *conn, method string, op func(*txn) (listSource[T], error)) ([]T, error) {
	source, err := peek(ctx, c, method, op)
	if err != nil {
		return nil, err
	}
	if list, err := source(); err == nil {
		return list, nil
	}
	if source, err = call(ctx, c.withoutFaults(), method, op); err != nil {
		return nil, err
	}
	return source()
}

func (u *unreadHost) domains() ([]hypervisor.Domain, error) {
	l, err := u.listings()
	return l.Domains, err
}

// volumesOf returns nil unless the pool is one of the summary. u may be nil.
func (u *unreadHost) volumesOf(p *pool) listSource[hypervisor.Volume] {
	if u == nil || p.host == "" {
		return nil
	}
	i := slices.IndexFunc(u.Pools, func(s poolSummary) bool { return s.Path == p.path })
	if i < 0 {
		return nil
	}
	return func() ([]hypervisor.Volume, error) {
		l, err := u.listings()
		if err != nil {
			return nil, err
		}
		return l.Volumes[i], nil
	}
}
