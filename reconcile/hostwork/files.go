package hostwork

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// poolKey names a pool on a host.
type poolKey struct {
	host spec.Address
	path string
}

// StorageHost returns the claimed host after making sure that a pool is active there. Only then does "not found" prove
// that a volume is absent: a stopped or unmounted pool shows no files either.
func (a *Access) StorageHost(
	ctx context.Context, address spec.Address, pool hypervisor.Pool,
) (hypervisor.Host, error) {
	h, err := a.ClaimedHost(ctx, address)
	if err != nil {
		return nil, err
	}
	key := poolKey{address, pool.Path}
	if _, known := a.pools.Load(key); known {
		return h, nil
	}
	if _, err := h.EnsurePool(ctx, pool); err != nil {
		return nil, fmt.Errorf("pool %s on %s: %w", pool.Path, a.HostName(address), err)
	}
	a.pools.Store(key, true)
	return h, nil
}

// DoubtPool makes StorageHost look at a pool again.
func (e *Env) DoubtPool(host spec.Address, pool hypervisor.Pool) {
	e.pools.Delete(poolKey{host, pool.Path})
}

// ForgetPools makes StorageHost set up the pools of some hosts again, as a reinstalled host needs.
func (e *Env) ForgetPools(hosts map[spec.Address]bool) {
	for key := range e.pools.Range {
		if hosts[key.(poolKey).host] {
			e.pools.Delete(key)
		}
	}
}

// FileExists reports whether a volume exists. A missing pool is an error.
func (a *Access) FileExists(ctx context.Context, at disk.Ref) (bool, error) {
	h, err := a.StorageHost(ctx, at.Host, at.Pool)
	if err != nil {
		return false, err
	}
	_, err = at.Get(ctx, h)
	if errors.Is(err, hypervisor.ErrNotFound) {
		return false, nil
	}
	return err == nil, err
}

// ReadFile describes a file, once its pool is known to be there.
func (a *Access) ReadFile(ctx context.Context, at disk.Ref) (hypervisor.Volume, error) {
	h, err := a.StorageHost(ctx, at.Host, at.Pool)
	if err != nil {
		return hypervisor.Volume{}, err
	}
	return at.Get(ctx, h)
}

// DescribeDisk is ReadFile for the file of d, whose guest may have forged a header; see disk.Unmask.
func (a *Access) DescribeDisk(ctx context.Context, at disk.Ref, d state.Disk) (hypervisor.Volume, error) {
	v, err := a.ReadFile(ctx, at)
	return disk.Unmask(v, d.Format), err
}

// StatFiles returns the length and the times of those files that exist on a host.
func (a *Access) StatFiles(
	ctx context.Context, address spec.Address, files ...string,
) (map[string]hypervisor.FileInfo, error) {
	h, err := a.Host(ctx, address)
	if err != nil {
		return nil, err
	}
	return h.StatFiles(ctx, files)
}

// Fingerprint returns a short digest of a file's path, length and time of its last write, or "" if it is missing.
func (a *Access) Fingerprint(ctx context.Context, at disk.Ref) (string, error) {
	h, err := a.Host(ctx, at.Host)
	if err != nil {
		return "", err
	}
	infos, err := h.StatFiles(ctx, []string{at.Path()})
	info, exists := infos[at.Path()]
	if !exists {
		return "", err
	}
	text := fmt.Append(nil, at.Path(), " ", info.Bytes, " ", disk.VersionOf(at.Path(), info))
	if !disk.TraitsOf(at.Pool).WriteTimes && a.IdleMark != nil {
		mark, err := a.IdleMark(ctx, h, at.Host)
		if err != nil {
			return "", err
		}
		text = fmt.Append(text, " ", mark)
	}
	sum := sha256.Sum256(text)
	return fmt.Sprintf("%x", sum[:8]), nil
}

// NewToken returns a random word for the name of a file.
func NewToken() string { return strings.ToLower(rand.Text()[:10]) }
