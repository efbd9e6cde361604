package takeover

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/spec"
)

// Snapshots, detached volumes and shelved instances appear in no domain's stamp. A takeover finds them by the labels
// next to their files.

// foundPool is the listing of a local or shared pool.
type foundPool struct {
	host      spec.Address // the host that listed it
	pool      state.Pool
	files     map[string]hypervisor.Volume // by name
	labels    []*foundLabel
	damaged   []string        // the images of labels that can't be read, as disk.ImageOfLabel gives them
	explained map[string]bool // skipped files that need no further note
}

// foundLabel is a label and the pool in which it was found.
type foundLabel struct {
	*operation.Label
	in   *foundPool
	past fileHistory
}

// fileHistory is what an old record knows of a labelled file that it doesn't have in use. Of two such files of a volume,
// the one with the greater value is more likely to be the newer.
type fileHistory int

const (
	wasHeld    fileHistory = iota // Its host may have died before the label was deleted. The trash keeps it.
	wasTrashed                    // It has come back since, or its host was silent when the label was to go.
	wasReplica                    // A replica has no label, so a failover or a drain has made it the volume's file since.
	wasUnknown                    // It was made since.
)

// expires reports whether the old record's trash would delete the file.
func (h fileHistory) expires() bool { return h == wasTrashed || h == wasReplica }

// readPools lists the pools of the spec on a host and reads the labels there. A shared pool is read once.
func (t *takeover) readPools(ctx context.Context, host spec.Address, h hypervisor.Host) error {
	for _, p := range t.poolsOf(host) {
		key := state.PoolKey(host, p)
		if t.pools[key] != nil || slices.Contains(t.survey.Pools, key) {
			continue
		}
		port := disk.HostPool(p)
		volumes, err := h.ListVolumes(ctx, port)
		switch {
		case errors.Is(err, hypervisor.ErrNotFound):
			// This host never created a disk there. In a shared pool, other hosts may have.
			if !p.Shared {
				t.survey.Pools = append(t.survey.Pools, key)
			}
			continue
		case errors.Is(err, hypervisor.ErrUnreachable), errors.Is(err, hypervisor.ErrUnknown):
			return err
		case err != nil:
			t.notes = append(t.notes, fmt.Sprintf("snapshots, volumes and shelved instances in %s on %s were "+
				"not looked for: %v; run this again when that is mended", p.Dir(), t.Hosts.Name(t.st, host), err))
			continue
		}
		found := &foundPool{host: host, pool: p, files: map[string]hypervisor.Volume{}, explained: map[string]bool{}}
		for _, v := range volumes {
			found.files[v.Name] = v
		}
		if err := t.readLabels(ctx, h, port, found, volumes); err != nil {
			return err
		}
		t.pools[key] = found
		t.survey.Pools = append(t.survey.Pools, key)
	}
	return nil
}

// poolsOf lists the pools in which a host may have files of the fleet: those of the spec, and those with doubted trash.
func (t *takeover) poolsOf(host spec.Address) []state.Pool {
	var pools []state.Pool
	for _, p := range t.Hosts.Pools(t.st, t.spec) {
		pools = append(pools, state.NewPool(p))
	}
	for _, trash := range t.st.Trash.All() {
		if trash.Doubted && (trash.Pool.Shared || trash.Host == host) && !slices.Contains(pools, trash.Pool) {
			pools = append(pools, trash.Pool)
		}
	}
	return pools
}

// historyOf returns what the doubted entries of the trash say of a label's files.
func (t *takeover) historyOf(l *foundLabel) fileHistory {
	switch trash := t.findTrash(l, true); {
	case trash == nil:
		return wasUnknown
	case trash.IsReplica():
		return wasReplica
	case trash.IsHeld():
		return wasHeld
	}
	return wasTrashed
}

// findTrash returns the certain or the doubted entry of the trash that has the label's files, or nil. Housekeeping
// deletes such a label only later.
func (t *takeover) findTrash(l *foundLabel, isDoubted bool) *state.Trash {
	files := l.Files()
	for _, trash := range t.st.Trash.All() {
		if trash.Doubted == isDoubted && state.PoolKey(trash.Host, trash.Pool) == state.PoolKey(l.in.host, l.in.pool) &&
			slices.ContainsFunc(trash.Disks, func(d state.Disk) bool {
				return slices.Contains(files, path.Base(d.Path))
			}) {
			return trash
		}
	}
	return nil
}

func (t *takeover) readLabels(
	ctx context.Context, h hypervisor.Host, port hypervisor.Pool, found *foundPool, volumes []hypervisor.Volume,
) error {
	for _, v := range volumes {
		image, ok := disk.ImageOfLabel(v.Name)
		if !ok {
			continue
		}
		l, err := operation.ReadLabel(ctx, h, port, v.Name)
		switch {
		case errors.Is(err, disk.ErrImage): // The label's file is spared, or reported as unlabelled.
			found.damaged = append(found.damaged, image)
			t.Log.Warn("a label can't be read", "host", string(found.host), "error", err)
		case err != nil:
			return err
		case l.Fleet != t.fleet:
			for _, name := range l.Files() {
				found.explained[name] = true
			}
		default:
			found.labels = append(found.labels, &foundLabel{Label: l, in: found})
		}
	}
	return nil
}

// checkFile describes how a file differs from its label, or returns "". fileBytes is 0 if the length is unknown because
// a guest may have written to the file.
func (p *foundPool) checkFile(d state.Disk, fileBytes int64) string {
	v, ok := p.files[path.Base(d.Path)]
	switch {
	case !ok:
		return "its file " + path.Base(d.Path) + " is gone"
	case !p.pool.Traits().Files && v.Bytes >= d.Bytes: // Such a pool rounds sizes up.
	case v.Format != d.Format || v.Bytes != d.Bytes || fileBytes > 0 && v.FileBytes != fileBytes:
		return fmt.Sprintf("its file %s is %s of %d bytes for a disk of %d, not %s of %d for %d",
			v.Name, v.Format, v.FileBytes, v.Bytes, d.Format, fileBytes, d.Bytes)
	}
	return ""
}

// describePool returns the pool's location for messages.
func (t *takeover) describePool(p *foundPool) string {
	if p.pool.Shared {
		return p.pool.Dir()
	}
	return p.pool.Dir() + " on " + t.Hosts.Name(t.st, p.host)
}

// sortedLabels returns all labels in a deterministic order.
func (t *takeover) sortedLabels() []*foundLabel {
	var all []*foundLabel
	for _, p := range t.pools {
		all = append(all, p.labels...)
	}
	slices.SortFunc(all, func(a, b *foundLabel) int {
		return strings.Compare(state.PoolKey(a.in.host, a.in.pool)+a.Name(),
			state.PoolKey(b.in.host, b.in.pool)+b.Name())
	})
	return all
}
