package imagecache

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/internal/commit"
	"github.com/novaplan/novaplan/reconcile/internal/reach"
	"github.com/novaplan/novaplan/spec"
)

// Disown removes from the record the images that a host's domains use and other hosts could delete. It must succeed
// before the host is released: until then every deletion asks the host, and afterwards none does.
func (c *Cache) Disown(ctx context.Context, address spec.Address, h hypervisor.Host) error {
	st := c.Record.State()
	var exposed []*state.CachedImage
	for _, image := range st.Images.All() {
		// The folder of another host that leaves may be shared without being declared so.
		mayBeOurMedium := image.Host != address && st.HostMode(image.Host) == "" && path.Ext(image.Volume) == ".raw"
		if mayBeOurMedium || reach.IsShared(st, image.Pool) {
			exposed = append(exposed, image)
		}
	}
	if len(exposed) == 0 || st.HostMode(address) != "" {
		return nil
	}
	used, err := c.namesUsedOn(ctx, h)
	if err != nil {
		return err
	}
	for _, image := range exposed {
		if !used[image.Volume] {
			continue
		}
		if err := c.giveUp(ctx, address, image.Key()); err != nil {
			return err
		}
	}
	return nil
}

// namesUsedOn returns the names of the files that a host's domains use, now or from their next start. A domain whose
// disks can't be read doesn't keep its host in the fleet, so its backing files may be missing.
func (c *Cache) namesUsedOn(ctx context.Context, h disk.Host) (map[string]bool, error) {
	domains, err := h.ListDomains(ctx)
	if err != nil {
		return nil, err
	}
	used := map[string]bool{}
	for i := range domains {
		d := &domains[i]
		files, err := h.BackingFiles(ctx, d.UUID)
		if errors.Is(err, hypervisor.ErrUnreachable) || ctx.Err() != nil {
			return nil, errors.Join(err, ctx.Err())
		}
		if err != nil {
			c.Log.Warn("the backing files of a domain are unknown", "domain", d.Name, "error", err)
		}
		if d.Next != nil {
			files = slices.Concat(files, d.Next.Disks)
		}
		for _, file := range slices.Concat(files, d.Files()) {
			used[path.Base(file)] = true
		}
	}
	return used, nil
}

// giveUp removes an image that stays from the record, so that no other host deletes it. The history calls every image
// that leaves the record deleted, so a note corrects that.
func (c *Cache) giveUp(ctx context.Context, address spec.Address, key string) error {
	image, recorded := c.Record.State().Images.Get(key)
	if !recorded {
		return nil
	}
	if err := commit.One(ctx, c.Record, state.Command{NoteImages: &state.NoteImages{Gone: []string{key}}}); err != nil {
		return err
	}
	text := fmt.Sprintf("images: %s was deleted only from the record; the file stays, because it may be in use",
		imagePath(image))
	_, err := commit.Notes(ctx, c.Record, c.Log, []commit.Note{{Address: address, Text: text}})
	return err
}
