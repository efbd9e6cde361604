package libvirt

import (
	"context"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// domainCache holds the domains that one session has read. An event removes an entry. Many changes cause no event, such
// as an external snapshot, so an entry also has a fingerprint of the statistics that one call returns for all domains.
// What shows in neither, such as virsh attach-disk --config on a running guest, is found when the entry has grown old.
type domainCache struct {
	mu        sync.Mutex
	entries   map[golibvirt.UUID]cachedDomain
	clock     uint64                    // counts the calls of forget
	changedAt map[golibvirt.UUID]uint64 // the clock at each domain's last change

	sizes map[string]hypervisor.DiskSize // of the disks of active domains at the last listing, by path

	// overdue counts the unanswered requests for statistics that nobody waits for any more. A QEMU that hangs keeps
	// one pending, and with it one of the connection's five requests.
	overdue atomic.Int32
}

// A host with few domains has them read again sooner than the caller asks, at the same cost as one with many.
const (
	agePerDomain = 10 * time.Second
	shortestAge  = time.Minute
)

type cachedDomain struct {
	ref         golibvirt.Domain
	domain      *hypervisor.Domain
	fingerprint string
	readAt      time.Time
}

func newDomainCache() *domainCache {
	return &domainCache{entries: map[golibvirt.UUID]cachedDomain{}, changedAt: map[golibvirt.UUID]uint64{}}
}

// forget removes a domain's entry, and keeps a listing that is under way from adding one.
func (c *domainCache) forget(id golibvirt.UUID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.clock++
	c.changedAt[id] = c.clock
	delete(c.entries, id)
}

// forgetDomain is called after a change, whose event may not have arrived yet, if it has one.
func (h *host) forgetDomain(dom golibvirt.Domain) {
	h.supervisor.mu.Lock()
	defer h.supervisor.mu.Unlock()
	if s := h.supervisor.live; s != nil {
		s.domains.forget(dom.UUID)
	}
}

// cachedListing is the use of the cache by one call of ListDomains. The zero value caches nothing.
type cachedListing struct {
	cache        *domainCache
	began        uint64 // the cache's clock
	maxAge       time.Duration
	fingerprints map[golibvirt.UUID]string // of the domains that may be cached
}

// beginListing reads the fingerprints of the listed domains, if ctx allows the use of the cache.
func (h *host) beginListing(ctx context.Context, listed []golibvirt.DomainStatsRecord) (l cachedListing) {
	if hypervisor.MaxAge(ctx) == 0 {
		return l
	}
	s, err := h.supervisor.session(ctx)
	if err != nil {
		return l
	}
	var active, onCeph, inactive []golibvirt.Domain
	exists := map[golibvirt.UUID]bool{}
	for _, r := range listed {
		exists[r.Dom.UUID] = true
		if strings.HasPrefix(r.Dom.Name, copierPrefix) { // Its QEMU may wait for a NAS, and it is never listed.
			continue
		}
		if !stateFromStats(r).isActive() {
			inactive = append(inactive, r.Dom)
		} else if h.mayBeOnCeph(ctx, r.Dom) { // While Ceph hangs, a question about its disks would make QEMU hang too.
			onCeph = append(onCeph, r.Dom)
		} else {
			active = append(active, r.Dom)
		}
	}
	const size = golibvirt.DomainStatsVCPU | golibvirt.DomainStatsBalloon
	var running, stopped []golibvirt.DomainStatsRecord
	var wait sync.WaitGroup
	wait.Go(func() {
		running = h.tryReadStats(ctx, s, active, size|golibvirt.DomainStatsInterface|golibvirt.DomainStatsBlock)
		running = append(running, h.tryReadStats(ctx, s, onCeph, size|golibvirt.DomainStatsInterface)...)
	})
	wait.Go(func() { stopped = h.tryReadStats(ctx, s, inactive, size) }) // See MeasureDisks for their disks.
	hasEvents := h.subscribe(ctx, s)
	wait.Wait()
	h.jobQueries.mayWait.Store(len(running) < len(active)+len(onCeph) || slices.ContainsFunc(running, lacksQEMUFigures))
	c := s.domains
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.entries, func(id golibvirt.UUID, _ cachedDomain) bool { return !exists[id] })
	maps.DeleteFunc(c.changedAt, func(id golibvirt.UUID, _ uint64) bool { return !exists[id] })
	maxAge := min(hypervisor.MaxAge(ctx), max(shortestAge, time.Duration(len(listed))*agePerDomain))
	l, c.sizes = cachedListing{c, c.clock, maxAge, map[golibvirt.UUID]string{}}, map[string]hypervisor.DiskSize{}
	for _, r := range slices.Concat(running, stopped) {
		maps.Copy(c.sizes, diskSizes(r))
		if hasEvents && !lacksQEMUFigures(r) {
			l.fingerprints[r.Dom.UUID] = fingerprint(r)
		}
	}
	return l
}

// lacksQEMUFigures reports whether libvirt has left out what it asks QEMU for, because another call holds the domain.
func lacksQEMUFigures(r golibvirt.DomainStatsRecord) bool {
	return r.Dom.ID >= 0 && typedParams(r.Params).integer("balloon.rss") == 0
}

// tryReadStats returns the statistics of some domains, or nothing if that fails or takes long.
func (h *host) tryReadStats(
	ctx context.Context, s *session, domains []golibvirt.Domain, groups golibvirt.DomainStatsTypes,
) []golibvirt.DomainStatsRecord {
	if len(domains) == 0 || s.domains.overdue.Load() > 0 {
		return nil
	}
	short, cancel := context.WithTimeout(ctx, h.opts.JobTimeout)
	defer cancel()
	records, _ := query(short, h, func(rpc *golibvirt.Libvirt) ([]golibvirt.DomainStatsRecord, error) {
		inTime := context.AfterFunc(short, func() { s.domains.overdue.Add(1) })
		defer func() {
			if !inTime() {
				s.domains.overdue.Add(-1)
			}
		}()
		return rpc.ConnectGetAllDomainStats(domains, uint32(groups), uint32(golibvirt.ConnectGetAllDomainsStatsNowait))
	})
	return records
}

// fingerprint returns those of a domain's statistics that follow from its definition.
func fingerprint(r golibvirt.DomainStatsRecord) string {
	text := fmt.Appendln(nil, r.Dom.Name, r.Dom.ID)
	for _, p := range r.Params {
		switch path.Ext(p.Field) {
		case ".name", ".path", ".current", ".maximum":
			text = fmt.Appendln(text, p.Field, p.Value.I)
		}
	}
	return string(text)
}

// diskSizes returns the sizes of a domain's disks, by path. libvirt calls the allocated bytes "physical" when the
// figure comes from QEMU, and "allocation" when it has opened the file itself.
func diskSizes(r golibvirt.DomainStatsRecord) map[string]hypervisor.DiskSize {
	sizes, figure, params := map[string]hypervisor.DiskSize{}, ".physical", typedParams(r.Params)
	if r.Dom.ID < 0 {
		figure = ".allocation"
	}
	for _, p := range r.Params {
		file, _ := p.Value.I.(string)
		if block, ok := strings.CutSuffix(p.Field, ".path"); ok {
			sizes[file] = hypervisor.DiskSize{
				Bytes: params.integer(block + ".capacity"), Allocated: params.integer(block + figure),
			}
		}
	}
	return sizes
}

// describe returns a domain from the cache if that is unchanged, and otherwise calls read.
func (l cachedListing) describe(
	r golibvirt.DomainStatsRecord, flags domainFlags, read func() (*hypervisor.Domain, error),
) (*hypervisor.Domain, error) {
	c, id := l.cache, r.Dom.UUID
	if l.fingerprints[id] == "" {
		return read()
	}
	now := cachedDomain{ref: r.Dom, readAt: time.Now(), fingerprint: fmt.Sprint(
		l.fingerprints[id], stateFromStats(r), flags.persistent[id], flags.managedSave[id], flags.autostart[id])}
	c.mu.Lock()
	known := c.entries[id]
	c.mu.Unlock()
	if known.fingerprint == now.fingerprint && time.Since(known.readAt) < l.maxAge {
		return known.domain, nil
	}
	d, err := read()
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.entries, id)
	now.domain = d
	if err == nil && d != nil && isSettled(d) && c.changedAt[id] <= l.began {
		c.entries[id] = now
	}
	return d, err
}

// isSettled reports whether a domain has no job, which might end without an event.
func isSettled(d *hypervisor.Domain) bool {
	return !d.Held && d.Unanswered == 0 && !d.Migrating && d.Power != hypervisor.PowerIncoming
}

// MeasureDisks returns the sizes of the disks of the domains that were listed last, by path, as far as a single
// call can tell. libvirt locks an inactive domain while it opens its files, and storage that hangs would then block
// every listing. So such a domain is measured only if all its files are in dirs, which the caller has just seen answer.
func (h *host) MeasureDisks(ctx context.Context, dirs []string) map[string]hypervisor.DiskSize {
	s, err := h.supervisor.session(ctx)
	if err != nil {
		return nil
	}
	sizes, files := map[string]hypervisor.DiskSize{}, map[golibvirt.UUID][]string{}
	var inactive []golibvirt.Domain
	isElsewhere := func(file string) bool { return isInCeph(file) || !slices.Contains(dirs, path.Dir(file)) }
	s.domains.mu.Lock()
	maps.Copy(sizes, s.domains.sizes)
	for id, e := range s.domains.entries {
		if d := e.domain; !d.Power.Active() && d.Stamp != nil && !slices.ContainsFunc(d.Files(), isElsewhere) {
			inactive, files[id] = append(inactive, e.ref), d.Files()
		}
	}
	s.domains.mu.Unlock()
	for _, r := range h.tryReadStats(ctx, s, inactive, golibvirt.DomainStatsBlock) {
		measured := diskSizes(r)
		maps.Copy(sizes, measured)
		if !slices.Equal(slices.Sorted(maps.Keys(measured)), slices.Sorted(slices.Values(files[r.Dom.UUID]))) {
			s.domains.forget(r.Dom.UUID)
		}
	}
	// A zero means that libvirt couldn't tell.
	maps.DeleteFunc(sizes, func(_ string, size hypervisor.DiskSize) bool { return size.Allocated == 0 })
	return sizes
}
