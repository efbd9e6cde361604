package libvirt

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	golibvirt "github.com/digitalocean/go-libvirt"
	"github.com/google/uuid"

	"github.com/novaplan/novaplan/internal/lazy"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/storagexml"
)

var _ hypervisor.Tidier = (*host)(nil)

// tidying is one run of Tidy.
type tidying struct {
	h         *host
	documents []document // of the domains, and of the pools that stay
	left      []string
}

// document is the XML of an object that may refer to the driver's objects.
type document struct{ of, text string }

// Tidy implements hypervisor.Tidier.
func (h *host) Tidy(ctx context.Context) ([]string, error) {
	t := &tidying{h: h}
	// Pools refer to keys, so they come first.
	for _, do := range []func(context.Context) error{t.readDomains, t.removePools, t.removeKeys, t.removeFilters} {
		if err := do(ctx); err != nil {
			return t.left, h.failChange("remove novaplan's pools, keys and filters", err)
		}
	}
	return t.left, nil
}

func (t *tidying) readDomains(ctx context.Context) error {
	domains, err := query(ctx, t.h, func(rpc *golibvirt.Libvirt) ([]golibvirt.Domain, error) {
		domains, _, err := rpc.ConnectListAllDomains(1, 0)
		return domains, err
	})
	for _, dom := range domains {
		texts, err := t.h.readDefinitions(ctx, dom)
		if err != nil && !isNotFound(err) {
			return err
		}
		t.documents = append(t.documents, document{"domain " + dom.Name, strings.Join(texts, "")})
	}
	return err
}

// isUsed reports whether a document has a reference to an object, and if so notes the virsh command that removes it.
func (t *tidying) isUsed(object, reference, command string) bool {
	i := slices.IndexFunc(t.documents, func(d document) bool { return strings.Contains(d.text, reference) })
	if i >= 0 {
		t.left = append(t.left, fmt.Sprintf("%s stays, because %s uses it. Once nothing does, `%s` removes it.",
			object, t.documents[i].of, command))
	}
	return i >= 0
}

// remove makes a call that removes an object, which may be gone already.
func (t *tidying) remove(ctx context.Context, call func(*golibvirt.Libvirt) error) error {
	if err := t.h.do(ctx, call); err != nil && !isNotFound(err) {
		return err
	}
	return nil
}

// isOwnPool reports whether a pool has a name and a UUID of the kind that ownPoolRef derives.
func isOwnPool(ref golibvirt.StoragePool) bool {
	id := uuid.UUID(ref.UUID)
	return id.Version() == 5 && ref.Name == "np-"+id.String()[:8]
}

// removePools leaves two kinds of transient pools. Stopping that of a volume group would deactivate other people's
// volumes, and a missing boot mark would pass for proof of a reboot.
func (t *tidying) removePools(ctx context.Context) error {
	pools, err := query(forSearch(ctx), t.h, func(rpc *golibvirt.Libvirt) ([]golibvirt.StoragePool, error) {
		pools, _, err := rpc.ConnectListAllStoragePools(1, 0)
		return pools, err
	})
	if isSubdriverMissing(err) {
		return nil
	}
	for _, ref := range pools {
		command := fmt.Sprintf("virsh pool-destroy %[1]s; virsh pool-undefine %[1]s", ref.Name)
		var err error
		switch {
		case isOwnPool(ref) && !t.isUsed("libvirt's pool "+ref.Name, "pool='"+ref.Name+"'", command):
			err = t.removePool(ctx, ref)
		case storagexml.IsAbandoned(ref.Name, time.Now()):
			t.h.destroyTransientPool(ctx, ref)
		case ref.Name == storagexml.BootMark, strings.HasPrefix(ref.Name, groupPoolPrefix):
			t.left = append(t.left, "libvirt's pool "+ref.Name+" is transient, and stays until the host reboots.")
		default:
			err = t.readPool(ctx, ref)
		}
		if err != nil && !isNotFound(err) {
			return err
		}
	}
	return err
}

func (t *tidying) readPool(ctx context.Context, ref golibvirt.StoragePool) error {
	text, err := query(ctx, t.h, func(rpc *golibvirt.Libvirt) (string, error) {
		return rpc.StoragePoolGetXMLDesc(ref, 0)
	})
	t.documents = append(t.documents, document{"pool " + ref.Name, text})
	return err
}

// removePool stops and undefines a pool. Its folder and files stay.
func (t *tidying) removePool(ctx context.Context, ref golibvirt.StoragePool) error {
	t.h.poolMu.Lock()
	clear(t.h.pools)
	t.h.poolMu.Unlock()
	return t.remove(ctx, func(rpc *golibvirt.Libvirt) error {
		active, err := rpc.StoragePoolIsActive(ref)
		if err == nil && active == 1 {
			err = rpc.StoragePoolDestroy(ref)
		}
		if err != nil {
			return err
		}
		return rpc.StoragePoolUndefine(ref)
	})
}

func (t *tidying) removeKeys(ctx context.Context) error {
	secrets, err := query(ctx, t.h, func(rpc *golibvirt.Libvirt) ([]golibvirt.Secret, error) {
		secrets, _, err := rpc.ConnectListAllSecrets(1, 0)
		return secrets, err
	})
	for _, secret := range secrets {
		id := uuidText(secret.UUID)
		if secret.UsageID != cephKeyPrefix+id || t.isUsed("The Ceph key "+id, id, "virsh secret-undefine "+id) {
			continue
		}
		if err := t.remove(ctx, func(rpc *golibvirt.Libvirt) error { return rpc.SecretUndefine(secret) }); err != nil {
			return err
		}
	}
	return err
}

// ownFilter matches the result of domainxml.FilterName.
var ownFilter = lazy.Regexp(`^np-[0-9a-f-]{36}-[0-9a-f]{12}$`)

func (t *tidying) removeFilters(ctx context.Context) error {
	filters, err := query(ctx, t.h, func(rpc *golibvirt.Libvirt) ([]golibvirt.Nwfilter, error) {
		t.h.deleteStaleBindings(rpc) // They would keep their filters in use.
		filters, _, err := rpc.ConnectListAllNwfilters(1, 0)
		return filters, err
	})
	if isSubdriverMissing(err) {
		return nil
	}
	for _, f := range filters {
		if !ownFilter().MatchString(f.Name) ||
			t.isUsed("The network filter "+f.Name, f.Name, "virsh nwfilter-undefine "+f.Name) {
			continue
		}
		if err := t.remove(ctx, func(rpc *golibvirt.Libvirt) error { return rpc.NwfilterUndefine(f) }); err != nil {
			return err
		}
	}
	return err
}
