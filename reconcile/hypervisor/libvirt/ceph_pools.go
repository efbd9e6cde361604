package libvirt

import (
	"cmp"
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	golibvirt "github.com/digitalocean/go-libvirt"
	"github.com/google/uuid"
	"golang.org/x/sync/semaphore"

	"github.com/novaplan/novaplan/internal/xmlpatch"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/domainxml"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/reply"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/storagexml"
	"github.com/novaplan/novaplan/spec"
)

// cephSizeLifetime is how long the size of a Ceph pool is trusted. libvirt learns it only in a scan, which opens every
// image.
const cephSizeLifetime = 30 * time.Minute

// cephPool is a Ceph pool as one host reaches it.
type cephPool struct {
	cephLane
	h    *host
	path string

	scannedAt atomic.Pointer[time.Time] // at first, when the pool was first used
	lastScan  atomic.Pointer[cephScanned]
	lastLook  atomic.Pointer[cephLook]
	expected  sync.Map // the set of names that the next listing must have, or prove to be gone
}

// cephScanned is a scan that has succeeded.
type cephScanned struct {
	ref   golibvirt.StoragePool
	began time.Time
	took  time.Duration
}

// cephLook is what PeekPool has seen through a temporary pool.
type cephLook struct {
	login string
	at    time.Time
	info  hypervisor.PoolInfo
	names []string
}

// cephView is a libvirt pool for a Ceph pool, and the login that its disks get.
type cephView struct {
	*cephPool
	ref    golibvirt.StoragePool
	login  domainxml.CephLogin
	active bool
}

func (h *host) cephPool(at string) *cephPool {
	p, now := &cephPool{h: h, path: path.Clean(at)}, time.Now()
	p.turn = semaphore.NewWeighted(callSlots)
	p.scannedAt.Store(&now)
	known, _ := h.ceph.pools.LoadOrStore(p.path, p)
	return known.(*cephPool)
}

// definition returns the XML of the libvirt pool. Without <refresh>, every volume would count as fully allocated.
func (v cephView) definition() string {
	return fmt.Sprintf(`<pool type="rbd"><name>%s</name><uuid>%s</uuid><source><name>%s</name>%s</source>`+
		`<refresh><volume allocation="default"/></refresh></pool>`, v.ref.Name, uuidText(v.ref.UUID),
		xmlpatch.Escape(strings.TrimPrefix(v.path, spec.RBDPrefix)), v.login.PoolXML())
}

// readView reads a libvirt pool. It reports false if that is gone, or is for another Ceph pool.
func (p *cephPool) readView(rpc *golibvirt.Libvirt, ref golibvirt.StoragePool) (cephView, bool, error) {
	var doc struct {
		Source struct {
			Name string `xml:"name"`
			domainxml.CephLogin
		} `xml:"source"`
	}
	var active int32
	text, err := rpc.StoragePoolGetXMLDesc(ref, 0)
	if err == nil {
		active, err = rpc.StoragePoolIsActive(ref)
	}
	if reply.HasCode(err, golibvirt.ErrNoStoragePool) {
		return cephView{}, false, nil
	}
	matches := xml.Unmarshal([]byte(text), &doc) == nil && spec.RBDPrefix+doc.Source.Name == p.path
	return cephView{p, ref, doc.Source.CephLogin, active == 1}, matches, err
}

// errOtherLogin means that the host has no pool with the spec's login.
var errOtherLogin = errors.New("the host doesn't have this login to Ceph")

// findDefined returns the host's pool with a login, or with any if that is nil: ours, or else the operator's.
func (p *cephPool) findDefined(ctx context.Context, want *cephLogin) (cephView, error) {
	v, err := askCeph(ctx, p, cephLookup, func(rpc *golibvirt.Libvirt) (cephView, error) {
		if v, ok, err := p.readView(rpc, ownPoolRef(p.path)); ok || err != nil {
			return v, err
		}
		if err := p.h.hangs.refusal(storageNeed{dir: poolList}); err != nil {
			return cephView{}, err
		}
		refs, _, err := rpc.ConnectListAllStoragePools(1, golibvirt.ConnectListStoragePoolsRbd)
		slices.SortFunc(refs, func(a, b golibvirt.StoragePool) int { return strings.Compare(a.Name, b.Name) })
		for _, ref := range refs {
			v, ok, err := p.readView(rpc, ref)
			if err != nil || ok && !storagexml.IsTemporary(ref.Name) && (want == nil || want.IsLike(v.login)) {
				return v, err
			}
		}
		return cephView{}, err
	})
	switch {
	case err != nil, want == nil && v.cephPool != nil:
		return v, err
	case want == nil:
		return v, cephFault(hypervisor.PoolCephNoLogin, "libvirt has no pool for "+p.path)
	case v.cephPool == nil, v.ref == ownPoolRef(p.path) && !want.Equal(v.login):
		return v, errOtherLogin
	}
	v.login = want.CephLogin
	return v, nil
}

// findWanted returns the pool if the host has the wanted login, and otherwise errOtherLogin.
func (p *cephPool) findWanted(ctx context.Context) (v cephView, want *cephLogin, err error) {
	if want, err = p.wantedLogin(ctx); err != nil {
		return v, nil, err
	}
	if want != nil {
		switch has, err := p.h.hasKey(ctx, want); {
		case err != nil:
			return v, want, err
		case !has:
			return v, want, errOtherLogin
		}
	}
	v, err = p.findDefined(ctx, want)
	return v, want, err
}

// findInForce is findWanted, and starts the pool.
func (p *cephPool) findInForce(ctx context.Context) (v cephView, want *cephLogin, err error) {
	if v, want, err = p.findWanted(ctx); err == nil {
		err = v.start(ctx)
	}
	return v, want, err
}

// open puts the wanted login into force, and returns the started pool.
func (p *cephPool) open(ctx context.Context) (cephView, error) {
	v, want, err := p.findInForce(ctx)
	if !errors.Is(err, errOtherLogin) {
		return v, err
	}
	if err := p.h.ensureKey(ctx, want); err != nil {
		return v, err
	}
	if v, err = p.findDefined(ctx, want); errors.Is(err, errOtherLogin) {
		v = cephView{cephPool: p, ref: ownPoolRef(p.path), login: want.CephLogin}
		err = v.explainStart(p.do(ctx, cephCall{local: true, long: true}, v.redefine))
	}
	if err != nil {
		return v, err
	}
	return v, v.start(ctx)
}

// redefine defines the pool, and stops it if it runs with another login. Guests don't depend on it.
func (v cephView) redefine(rpc *golibvirt.Libvirt) error {
	if _, err := rpc.StoragePoolDefineXML(v.definition(), 0); err != nil {
		return err
	}
	now, _, err := v.readView(rpc, v.ref)
	if err != nil || now.login.Equal(v.login) {
		return err
	}
	return rpc.StoragePoolDestroy(v.ref)
}

// start starts the pool unless it is active. A restart of libvirt stops it, and so does a scan that fails.
func (v cephView) start(ctx context.Context) error {
	if v.active {
		return nil
	}
	_, err := v.scanBy(ctx, func(rpc *golibvirt.Libvirt) error { return rpc.StoragePoolCreate(v.ref, 0) })
	if reply.HasCode(err, golibvirt.ErrOperationInvalid) {
		return nil // Another client has just started it.
	}
	return v.explainStart(err)
}

// scanBy makes a call that scans the pool. Callers that wait at the same time share one.
func (v cephView) scanBy(ctx context.Context, call func(*golibvirt.Libvirt) error) (time.Duration, error) {
	asked := time.Now()
	return askCeph(ctx, v.cephPool, cephScan, func(rpc *golibvirt.Libvirt) (time.Duration, error) {
		if last := v.lastScan.Load(); last != nil && last.ref == v.ref && last.began.After(asked) {
			return last.took, nil
		}
		began := time.Now()
		err := call(rpc)
		if err == nil {
			v.scannedAt.Store(&began)
			v.lastScan.Store(&cephScanned{v.ref, began, time.Since(began)})
		}
		return time.Since(began), err
	})
}

// scan makes libvirt list the pool's images anew, and returns how long that took. See scanPool for the loop.
func (v cephView) scan(ctx context.Context) (time.Duration, error) {
	for deadline := time.Now().Add(v.h.opts.stretch(busyTimeout)); ; {
		took, err := v.scanBy(ctx, func(rpc *golibvirt.Libvirt) error { return rpc.StoragePoolRefresh(v.ref, 0) })
		if !reply.Matches(err, golibvirt.ErrInternalError, reply.FromStorage) {
			return took, v.explainStart(err)
		}
		if time.Now().After(deadline) || !pause(ctx, busyRetryInterval) {
			return 0, fmt.Errorf("%w: volumes are being made in it without end: %v", hypervisor.ErrState, err)
		}
	}
}

// scanNames scans the pool for a listing. A scan omits the images that time out, so after one that took that long, Ceph
// must confirm each disappearance.
func (v cephView) scanNames(ctx context.Context) ([]string, error) {
	expect := func(names []string) {
		for _, name := range names {
			if !strings.HasPrefix(name, privateBase) { // listNames may hide it later.
				v.expected.Store(name, nil)
			}
		}
	}
	names, _ := v.listNames(ctx) // The scan mends or explains a failure.
	expect(names)
	took, err := v.scan(ctx)
	if err == nil {
		names, err = v.listNames(ctx)
	}
	if err != nil {
		return nil, err
	}
	for key := range v.expected.Range {
		if _, listed := slices.BinarySearch(names, key.(string)); !listed {
			if err := v.confirmAbsent(ctx, key.(string), took); err != nil {
				return nil, err
			}
			v.expected.Delete(key)
		}
	}
	expect(names)
	return names, nil
}

// confirmAbsent fails if an image that libvirt doesn't list after a scan may have timed out in that or a later one.
func (v cephView) confirmAbsent(ctx context.Context, name string, took time.Duration) error {
	if max(took, v.lastScan.Load().took) >= cephPatience && !v.isAbsent(ctx, name) {
		return cephSilence(readCall, "a scan may have missed "+name)
	}
	return nil
}

// explainStart explains why a pool can't be defined, started or scanned.
func (v cephView) explainStart(err error) error {
	switch {
	case !reply.Is(err):
		return err
	case reply.Matches(err, golibvirt.ErrInternalError, reply.FromStorage):
		return cephFault(hypervisor.PoolCephNoDriver, err)
	case reply.HasCode(err, golibvirt.ErrNoSecret), reply.IsAboutMonitors(err):
		return cephFault(hypervisor.PoolCephLogin, err)
	case reply.HasCode(err, golibvirt.ErrSystemError):
		return cephFault(hypervisor.PoolCephNoPool, err)
	}
	return fmt.Errorf("%w: %v", hypervisor.ErrState, err) // That libvirt's pool is gone says nothing about Ceph's.
}

// readCeph calls fn with a view of a pool. It never alters the login in force, because ctx may be that of a plan.
func readCeph[T any](
	ctx context.Context, h *host, pool hypervisor.Pool, fn func(cephView, context.Context) (T, error),
) (none T, err error) {
	p := h.cephPool(pool.Path)
	v, want, err := p.findInForce(ctx)
	if errors.Is(err, errOtherLogin) {
		var end func()
		v, end, err = p.openTemporary(ctx, *want)
		defer end()
	}
	if err != nil {
		return none, err
	}
	return fn(v, context.WithValue(ctx, viewKey{p.path}, v))
}

// openTemporary starts a transient pool with an ephemeral secret. The caller must call end, also after an error.
func (p *cephPool) openTemporary(ctx context.Context, l cephLogin) (v cephView, end func(), err error) {
	id, auth := uuid.New(), *l.Auth
	auth.Secret.UUID, l.Auth = id.String(), &auth
	ref := golibvirt.StoragePool{Name: storagexml.TemporaryName(time.Now()), UUID: golibvirt.UUID(id)}
	view := cephView{p, ref, l.CephLogin, true}
	var ended atomic.Bool
	end = func() {
		ended.Store(true)
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), p.h.opts.stretch(cleanupTimeout))
		defer cancel()
		err := p.do(ctx, cephLookup, func(rpc *golibvirt.Libvirt) error { return p.dropTemporary(rpc, ref) })
		if err != nil { // The key needn't wait for Ceph.
			_ = p.h.do(ctx, func(rpc *golibvirt.Libvirt) error { return rpc.SecretUndefine(golibvirt.Secret{UUID: ref.UUID}) })
		}
	}
	err = p.do(ctx, cephScan, func(rpc *golibvirt.Libvirt) error {
		err := l.store(rpc, ref.Name, "yes")
		if err == nil {
			_, err = rpc.StoragePoolCreateXML(view.definition(), 0)
		}
		if ended.Load() {
			_ = p.dropTemporary(rpc, ref) // Nobody waits for an error.
		}
		return err
	})
	return view, end, view.explainStart(err)
}

// dropTemporary removes a pool and the secret with its name, and any that a crash has left.
func (p *cephPool) dropTemporary(rpc *golibvirt.Libvirt, ref golibvirt.StoragePool) error {
	goes := func(other string) bool { return other == ref.Name || storagexml.IsAbandoned(other, time.Now()) }
	secrets, _, err := rpc.ConnectListAllSecrets(1, golibvirt.ConnectListSecretsEphemeral)
	for _, secret := range secrets {
		if goes(secret.UsageID) {
			err = errors.Join(err, rpc.SecretUndefine(secret))
		}
	}
	if p.h.hangs.refusal(storageNeed{dir: poolList}) != nil { // The listing would wait for a folder that hangs.
		if endErr := rpc.StoragePoolDestroy(ref); !isNotFound(endErr) {
			err = errors.Join(err, endErr)
		}
		return err
	}
	pools, _, listErr := rpc.ConnectListAllStoragePools(1, golibvirt.ConnectListStoragePoolsRbd)
	for _, pool := range pools {
		if goes(pool.Name) {
			err = errors.Join(err, rpc.StoragePoolDestroy(pool))
		}
	}
	return errors.Join(err, listErr)
}

func (v cephView) isTemporary() bool { return storagexml.IsTemporary(v.ref.Name) }

// measure returns the pool's size. Between scans libvirt only estimates it, so a lack of room is confirmed by one.
func (v cephView) measure(ctx context.Context) (hypervisor.PoolInfo, error) {
	read := func(rpc *golibvirt.Libvirt) (hypervisor.PoolInfo, error) {
		_, capacity, allocated, available, err := rpc.StoragePoolGetInfo(v.ref)
		return hypervisor.PoolInfo{
			Capacity: int64(capacity), Available: max(0, min(int64(available), int64(capacity))),
			Allocated: max(0, int64(allocated)),
		}, err
	}
	info, err := askCeph(ctx, v.cephPool, cephLookup, read)
	age, isTight := time.Since(*v.scannedAt.Load()), mayBeFull(info) || info.Capacity == 0
	if err != nil || v.isTemporary() || age < cephSizeLifetime && (!isTight || age < hypervisor.MaxAge(ctx)) {
		return info, v.explainStart(err)
	}
	if _, err := v.scan(ctx); err != nil {
		return info, err
	}
	info, err = askCeph(ctx, v.cephPool, cephLookup, read)
	return info, v.explainStart(err)
}

func (h *host) ensureCephPool(ctx context.Context, pool hypervisor.Pool) (info hypervisor.PoolInfo, err error) {
	v, err := h.cephPool(pool.Path).open(ctx)
	if err == nil {
		info, err = v.measure(ctx)
	}
	return info, h.failChange("pool "+pool.Path, err)
}

// recentLook returns the last look through a temporary pool, if the host still lacks its login, and that login's text.
func (p *cephPool) recentLook(ctx context.Context) (look *cephLook, login string, err error) {
	_, want, err := p.findInForce(ctx)
	if !errors.Is(err, errOtherLogin) {
		return nil, "", err
	}
	look, login = p.lastLook.Load(), want.PoolXML()+want.digest()
	if look == nil || look.login != login || time.Since(look.at) > cephSizeLifetime {
		look = nil
	}
	return look, login, nil
}

// peekCephPool is PeekPool. It scans only if the host doesn't have the pool with this login yet.
func (h *host) peekCephPool(ctx context.Context, pool hypervisor.Pool) (info hypervisor.PoolInfo, err error) {
	look, login, err := h.cephPool(pool.Path).recentLook(ctx)
	if err != nil {
		return info, err
	}
	if look != nil && hypervisor.MaxAge(ctx) > 0 {
		return look.info, nil
	}
	return readCeph(ctx, h, pool, func(v cephView, ctx context.Context) (hypervisor.PoolInfo, error) {
		if !v.isTemporary() {
			if err = v.askForSign(ctx); reply.Is(err) || errors.Is(err, errNoSign) {
				_, err = v.scan(ctx)
			}
		}
		if err == nil {
			info, err = v.measure(ctx)
		}
		if err == nil && v.isTemporary() {
			if names, err := v.listNames(ctx); err == nil {
				v.lastLook.Store(&cephLook{login, time.Now(), info, names})
			}
		}
		return info, err
	})
}

var errNoSign = errors.New("libvirt knows of no image to open")

// askForSign has Ceph answer by opening one image, if possible one that is no guest's disk.
func (v cephView) askForSign(ctx context.Context) error {
	names, err := askCeph(ctx, v.cephPool, cephLookup, func(rpc *golibvirt.Libvirt) ([]string, error) {
		return rpc.StoragePoolListVolumes(v.ref, hypervisor.MaxListedFiles)
	})
	if len(names) == 0 {
		return cmp.Or(err, errNoSign)
	}
	_, err = v.read(ctx, names[max(0, slices.IndexFunc(names, hypervisor.IsCloneParent))])
	return err
}

// peekCephVolumes is PeekVolumes. The list is this libvirt's own, and lacks what other hosts have done since its scan.
func (h *host) peekCephVolumes(
	ctx context.Context, pool hypervisor.Pool, describe hypervisor.Selection,
) ([]hypervisor.Volume, error) {
	p := h.cephPool(pool.Path)
	switch look, _, err := p.recentLook(ctx); {
	case err != nil:
		return nil, err
	case look != nil && !slices.ContainsFunc(look.names, describe):
		return cephView{cephPool: p}.describe(ctx, look.names, hypervisor.NamesOnly)
	}
	return readCeph(ctx, h, pool, func(v cephView, ctx context.Context) ([]hypervisor.Volume, error) {
		return v.list(ctx, describe)
	})
}

// check is CheckPool: libvirt creates an image, and QEMU writes to it. It removes that, and any that a crash has left.
func (v cephView) check(ctx context.Context) (none hypervisor.PoolAccess, err error) {
	test := storagexml.TemporaryName(time.Now())
	if err := v.createEmpty(ctx, test, testFileBytes); reply.Is(err) {
		return none, cephFault(hypervisor.PoolCephNoWrite, err)
	} else if err != nil {
		return none, err
	}
	err = v.growByQEMU(ctx, test, 2*testFileBytes)
	ctx = context.WithoutCancel(ctx)
	names, _ := v.listNames(ctx)
	for _, name := range names {
		if storagexml.IsAbandoned(name, time.Now()) {
			_ = v.removeImage(ctx, name, 0) // Another host may be faster.
		}
	}
	return none, errors.Join(err, v.removeImage(ctx, test, 0))
}
