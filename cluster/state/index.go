package state

import (
	"iter"
	"slices"

	"github.com/novaplan/novaplan/spec"
)

// lookupTables are indexes that can be recomputed from the rest of the State. The comments below give each as "key:
// value". The parts of a key are joined by keySep, which no address contains.
type lookupTables struct {
	residents  Map[struct{}] // (host, instance on it or migrating to it)
	sources    Map[struct{}] // (host, instance that has its kept source there)
	busy       Map[string]   // subject: id of its running or revoking operation
	dependents Map[struct{}] // (dependency, pending operation)
	addresses  Map[int]      // (network, ip, instance): reference count, including pending creates and open rewires
	poolUsage  Map[int64]    // PoolKey: MiB allocated
	requests   Map[string]   // (id of a request, tenant): its key in Requests
	attached   Map[struct{}] // (instance, attached volume)
	ended      Map[struct{}] // (subject as people know it, id of a finished operation)
	checks     Map[struct{}] // (update scope, id of an open operation that is a CheckReady or has WasOn)
	setbacks   Map[struct{}] // instance with a Setback
	stops      Map[struct{}] // instance with a RecordedStop
	fetched    Map[string]   // (URL without a checksum, instance built from it): image digest
	backups    backupIndex   // has its own version, and is not covered by isIndexed
	open       int           // operations that have not ended
	released   int           // those of them that are released backups
	failed     int           // operations that have failed
	of         tableVersions // the tables that these describe; see isIndexed
}

const keySep = "\x00"

// Reindex returns st with the lookup tables and Host.Used recomputed. A State that did not come from Apply or Restored
// must be reindexed before Apply.
func (st State) Reindex() State {
	n := st.Instances.Len()
	batch := &indexBatch{used: UsageOf(st), residents: make([]string, 0, n), addresses: make([]string, 0, n)}
	t := transition{State: st, batch: batch}
	t.index = lookupTables{backups: st.indexedBackups()}
	for _, in := range st.Instances.All() {
		t.indexInstance(in, 1)
	}
	for _, op := range st.Operations.All() {
		t.indexOperation(op, 1)
	}
	for _, s := range st.Shelved.All() {
		t.indexAddresses(s.Instance.Address, s.Instance.NICs, 1)
	}
	for _, v := range st.Volumes.All() {
		t.indexVolume(v, 1)
	}
	for key, r := range st.Requests.All() {
		t.index.requests = t.index.requests.With(requestKey(r.Tenant, r.ID), key)
	}
	t.batch.flush(&t)
	t.index.of = t.versions()
	return t.State
}

// PoolUsed returns how many MiB of a pool are allocated to instances, volumes, replicas and running operations. The
// host is ignored for a shared pool.
func (st State) PoolUsed(host spec.Address, pool Pool) int64 {
	used, _ := st.index.poolUsage.Get(PoolKey(host, pool))
	return used
}

// indexBatch collects index entries during Reindex, so that each table is built in one pass.
type indexBatch struct {
	used      map[spec.Address]Usage
	residents []string
	addresses []string // once for each reference
	ended     []string
}

func (b *indexBatch) flush(t *transition) {
	t.index.residents = mapOfKeys(b.residents, func(int) struct{} { return struct{}{} })
	t.index.ended = mapOfKeys(b.ended, func(int) struct{} { return struct{}{} })
	t.index.addresses = mapOfKeys(b.addresses, func(times int) int { return times })
	t.index.poolUsage = t.index.poolUsage.Edit(func(put func(string, int64), _ func(string)) {
		for key, n := range PoolUsageOf(t.State) {
			put(key, n)
		}
	})
	delete(b.used, "")
	for address, used := range b.used {
		if h, ok := t.Hosts.Get(string(address)); ok && h.Used == used {
			continue
		}
		h := t.hostCopy(address)
		h.Used = used
		t.Hosts = t.Hosts.With(string(address), h)
	}
	for key, h := range t.Hosts.All() {
		if _, used := b.used[h.Address]; !used && h.Used != (Usage{}) {
			fresh := *h
			fresh.Used = Usage{}
			t.Hosts = t.Hosts.With(key, &fresh)
		}
	}
}

// Residents returns the instances that are on a host or being migrated there, in address order.
func (st State) Residents(host spec.Address) []spec.Address {
	prefix := string(host) + keySep
	var found []spec.Address
	for key := range st.index.residents.Prefix(prefix) {
		found = append(found, spec.Address(key[len(prefix):]))
	}
	return found
}

// Busy returns the running or revoking operation of an instance, or of a host for host actions; nil
// when there is none.
func (st State) Busy(subject spec.Address) *Operation {
	id, ok := st.index.busy.Get(string(subject))
	if !ok {
		return nil
	}
	op, _ := st.Operations.Get(id)
	return op
}

// Running returns the running and revoking operations, ordered by subject.
func (st State) Running() []*Operation {
	ops := make([]*Operation, 0, st.index.busy.Len())
	for _, id := range st.index.busy.All() {
		if op, ok := st.Operations.Get(id); ok {
			ops = append(ops, op)
		}
	}
	return ops
}

// EndedMigrations returns an instance's finished migrations, successful or not, in key order.
func (st State) EndedMigrations(instance spec.Address) []*Operation {
	var ops []*Operation
	for id := range st.endedOn(instance) {
		if op, ok := st.Operations.Get(id); ok && op.Action == Migrate {
			ops = append(ops, op)
		}
	}
	return ops
}

// endedOn yields the IDs of a subject's finished operations, in key order.
func (st State) endedOn(subject spec.Address) iter.Seq[string] {
	return func(yield func(string) bool) {
		prefix := string(subject) + keySep
		for key := range st.index.ended.Prefix(prefix) {
			if !yield(key[len(prefix):]) {
				return
			}
		}
	}
}

// OpenOperations counts the operations that have not ended.
func (st State) OpenOperations() int { return st.index.open }

// updateIndex sets key to v in a lookup table if sign is positive, and otherwise removes it.
func updateIndex[V any](table *Map[V], key string, v V, sign int) {
	if sign > 0 {
		*table = table.With(key, v)
	} else {
		*table = table.Without(key)
	}
}

// indexInstance adds an instance to the lookup tables if sign is 1, and removes it if sign is -1. The other index
// methods follow the same convention, so that adding and removing cannot diverge.
func (t *transition) indexInstance(in *Instance, sign int) {
	t.addHostUsage(in.Host, in.Size.Usage(), sign)
	t.addPoolUsage(in.Host, in.Pool, in.Size, sign)
	t.indexReplica(in, sign)
	if source := in.KeptSource(); source != nil {
		updateIndex(&t.index.sources, string(source.Host)+keySep+string(in.Address), struct{}{}, sign)
		if t.addHostUsage(source.Host, in.Kept.Size.Usage(), sign); !in.Pool.Shared {
			t.addPoolUsage(source.Host, in.Pool, in.Kept.Size, sign)
		}
	}
	if in.Setback != nil {
		updateIndex(&t.index.setbacks, string(in.Address), struct{}{}, sign)
	}
	if in.RecordedStop != nil {
		updateIndex(&t.index.stops, string(in.Address), struct{}{}, sign)
	}
	t.indexResident(in.Host, in.Address, sign)
	t.indexAddresses(in.Address, in.NICs, sign)
	if url, digest := in.fetchedImage(); url != "" {
		updateIndex(&t.index.fetched, url+keySep+in.Image.Tenant()+keySep+string(in.Address), digest, sign)
	}
}

func (t *transition) indexOperation(op *Operation, sign int) {
	if op.Phase == Failed {
		t.index.failed += sign
	}
	if op.Phase.Final() {
		if key := string(op.WithGuest().Subject()) + keySep + op.ID; t.batch != nil {
			t.batch.ended = append(t.batch.ended, key)
		} else {
			updateIndex(&t.index.ended, key, struct{}{}, sign)
		}
		return
	}
	t.index.open += sign
	if op.IsReleased() {
		t.index.released += sign
	}
	for _, u := range inFlightUsage(op) {
		t.addHostUsage(u.host, u.Usage, sign)
	}
	if op.Action == Rewire && op.Build != nil {
		t.indexAddresses(op.Instance, op.Build.NICs, sign)
	}
	if op.Action == CheckReady || op.WasOn {
		updateIndex(&t.index.checks, string(op.Block)+keySep+op.ID, struct{}{}, sign)
	}
	if op.Action == CheckReady && op.Phase != Pending {
		return // It keeps no instance busy.
	}
	switch op.Phase {
	case Pending:
		for _, after := range op.After {
			updateIndex(&t.index.dependents, after+keySep+op.ID, struct{}{}, sign)
		}
		if op.Brings() && op.Build != nil {
			t.indexAddresses(op.Instance, op.Build.NICs, sign)
		}
	case Running, Revoking:
		updateIndex(&t.index.busy, string(op.Subject()), op.ID, sign)
		if op.Action == Migrate {
			t.indexResident(op.To, op.Instance, sign)
			if !op.Pool.Shared {
				t.addPoolUsage(op.To, op.Pool, op.Size, sign)
			}
		}
		t.addPoolUsage(op.From, op.Pool, op.growth(), sign)
		for _, c := range op.Cargo {
			t.addPoolMiB(op.reservationHost(), c.Pool, int64(sign)*c.MiB)
		}
	}
}

func (t *transition) indexVolume(v *Volume, sign int) {
	t.addPoolMiB(v.Host, v.Pool, int64(sign)*v.MiB())
	if v.Instance != "" {
		updateIndex(&t.index.attached, string(v.Instance)+keySep+string(v.Address), struct{}{}, sign)
	}
}

// indexedAlike reports whether indexInstance does the same for two versions of an instance.
func indexedAlike(a, b *Instance) bool {
	aURL, aDigest := a.fetchedImage()
	bURL, bDigest := b.fetchedImage()
	return (a.Setback == nil) == (b.Setback == nil) && (a.RecordedStop == nil) == (b.RecordedStop == nil) &&
		aURL == bURL && aDigest == bDigest && a.KeptSource() == b.KeptSource() &&
		a.Host == b.Host && a.Pool == b.Pool && a.Size == b.Size && slices.Equal(a.NICs, b.NICs)
}

func (t *transition) indexResident(host, instance spec.Address, sign int) {
	key := string(host) + keySep + string(instance)
	if t.batch != nil {
		t.batch.residents = append(t.batch.residents, key)
		return
	}
	updateIndex(&t.index.residents, key, struct{}{}, sign)
}

func (t *transition) indexAddresses(owner spec.Address, nics []NIC, sign int) {
	for _, nic := range nics {
		for ip := range nic.IPs {
			key := addressKey(nic.Network, ip) + string(owner)
			if t.batch != nil {
				t.batch.addresses = append(t.batch.addresses, key)
				continue
			}
			n, _ := t.index.addresses.Get(key)
			n += sign
			updateIndex(&t.index.addresses, key, n, n) // the last reference removes the entry
		}
	}
}

func addressKey(network spec.Address, ip string) string {
	return string(network) + keySep + ip + keySep
}

// addressOwner returns an instance other than owner that holds an IP address, ignoring those that skip selects.
func (t *transition) addressOwner(
	network spec.Address, ip string, owner spec.Address, skip func(spec.Address) bool,
) spec.Address {
	prefix := addressKey(network, ip)
	for key := range t.index.addresses.Prefix(prefix) {
		if other := spec.Address(key[len(prefix):]); other != owner && !skip(other) {
			return other
		}
	}
	return ""
}

// addHostUsage adds u to a host's usage, or subtracts it if sign is negative.
func (t *transition) addHostUsage(host spec.Address, u Usage, sign int) {
	if host == "" || u == (Usage{}) || t.batch != nil {
		return
	}
	h := t.hostCopy(host)
	if sign > 0 {
		h.Used = h.Used.Plus(u)
	} else {
		h.Used = h.Used.Minus(u)
	}
	t.Hosts = t.Hosts.With(string(host), h)
}

// addPoolUsage adds the disks of s to a pool's usage, or subtracts them if sign is negative.
func (t *transition) addPoolUsage(host spec.Address, pool Pool, s Size, sign int) {
	t.addPoolMiB(host, pool, int64(sign)*s.TotalDiskMiB())
}

func (t *transition) addPoolMiB(host spec.Address, pool Pool, n int64) {
	if n == 0 || t.batch != nil {
		return
	}
	key := PoolKey(host, pool)
	if used, _ := t.index.poolUsage.Get(key); used+n != 0 {
		t.index.poolUsage = t.index.poolUsage.With(key, used+n)
	} else {
		t.index.poolUsage = t.index.poolUsage.Without(key)
	}
}

// hostCopy returns a copy of a recorded host for the caller to modify and store, or a new Host if there is none.
func (t *transition) hostCopy(address spec.Address) *Host {
	if h, ok := t.Hosts.Get(string(address)); ok {
		fresh := *h
		return &fresh
	}
	name := address.Short()
	if h := t.Desired.host(address); h != nil {
		name = h.Name
	}
	return &Host{Address: address, Name: name}
}
