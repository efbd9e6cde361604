package libvirt

import (
	"context"
	"errors"
	"fmt"
	"path"
	"strings"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/internal/lazy"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/domainxml"
)

// cloneSnapshot matches the snapshots that libvirt takes of an image to clone it.
var cloneSnapshot = lazy.Regexp(`^libvirt-\d+$`)

// findForeignSnapshot returns the name of a snapshot that somebody else has taken of a clone parent, or "".
func (v cephView) findForeignSnapshot(ctx context.Context, name string) (string, error) {
	found := make(chan blockNode, 1)
	disk := []domainxml.CopierSource{{Path: path.Join(v.path, name), ReadOnly: true}}
	if err := v.h.onCopier(ctx, v.h.helperID(), disk, func(rpc *golibvirt.Libvirt, dom golibvirt.Domain) error {
		nodes, err := monitor{rpc, dom}.listNodes()
		found <- nodes[domainxml.CopierDisk(0)]
		return err
	}); err != nil {
		return "", err
	}
	node := <-found
	if node.Name == "" {
		return "", fmt.Errorf("%w: QEMU doesn't list %s", hypervisor.ErrRefused, name)
	}
	for _, s := range node.Image.Snapshots {
		if !cloneSnapshot().MatchString(s.Name) {
			return s.Name, nil
		}
	}
	return "", nil
}

// removeWithOwnSnapshots deletes an image. libvirt can only delete all of its snapshots with it, or none.
func (v cephView) removeWithOwnSnapshots(ctx context.Context, name string) error {
	err := v.removeImage(ctx, name, 0)
	if !errors.Is(err, hypervisor.ErrState) || !hypervisor.IsCloneParent(name) && !strings.HasPrefix(name, privateBase) {
		return err
	}
	switch snapshot, err := v.findForeignSnapshot(ctx, name); {
	case err != nil:
		return err
	case snapshot != "":
		return fmt.Errorf("%w: %s@%s is somebody else's snapshot", hypervisor.ErrState, name, snapshot)
	}
	return v.removeImage(ctx, name, golibvirt.StorageVolDeleteWithSnapshots)
}

// mayClone reports whether an image is cloned directly. libvirt would protect and use its oldest snapshot, whoever took
// that. A cached image gets its own with its upload.
func (v cephView) mayClone(ctx context.Context, parent string) bool {
	if !hypervisor.IsCloneParent(parent) {
		return false
	}
	if _, cloned := v.h.ceph.parents.Load(path.Join(v.path, parent)); cloned || strings.HasPrefix(parent, "np-image-") {
		return true
	}
	snapshot, err := v.findForeignSnapshot(ctx, parent)
	return err == nil && snapshot == ""
}
