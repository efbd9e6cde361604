package libvirt

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/storagexml"
)

// A deleted volume of a shared group keeps its device on the other hosts, where no new volume of that name can be
// activated. The names of labels recur, so their logical volumes have the time of their creation appended.
const labelSuffix = ".label"

func newLogicalName(name string) string {
	if strings.HasSuffix(name, labelSuffix) {
		return name + "+" + strconv.FormatInt(time.Now().UnixMicro(), 36)
	}
	return name
}

// plainName reverses newLogicalName.
func plainName(name string) string {
	if stem, _, ok := strings.Cut(name, labelSuffix+"+"); ok {
		return stem + labelSuffix
	}
	return name
}

func describeLogical(lv storagexml.LogicalVolume) hypervisor.Volume {
	v := lv.Volume()
	v.Name, v.Path = plainName(v.Name), plainName(v.Path)
	return v
}

// read returns the selected volumes of the last scan in reverse order of name, so that a label's newest comes first.
func (g volumeGroup) read(ctx context.Context, selects hypervisor.Selection) ([]storagexml.LogicalVolume, error) {
	refs, err := g.list(ctx)
	if err != nil {
		return nil, err
	}
	refs = slices.DeleteFunc(refs, func(ref golibvirt.StorageVol) bool { return !selects(plainName(ref.Name)) })
	texts, err := g.h.readVolumesXML(ctx, refs)
	if err != nil {
		return nil, g.explain(ctx, err)
	}
	var all []storagexml.LogicalVolume
	for _, text := range slices.DeleteFunc(texts, func(text string) bool { return text == "" }) {
		lv, err := storagexml.DecodeLogicalVolume(text)
		if err != nil {
			return nil, err
		}
		all = append(all, lv)
	}
	return all, nil
}

func (g volumeGroup) list(ctx context.Context) ([]golibvirt.StorageVol, error) {
	refs, err := g.h.listVolumeRefs(hypervisor.ForMeasuring(ctx), g.ref)
	slices.SortFunc(refs, func(a, b golibvirt.StorageVol) int { return cmp.Compare(b.Name, a.Name) })
	return refs, g.explain(ctx, err)
}

// readNamed is read for some names, and reports whether it has found them all.
func (g volumeGroup) readNamed(ctx context.Context, names ...string) ([]storagexml.LogicalVolume, bool, error) {
	missing := map[string]bool{}
	for _, name := range names {
		missing[name] = true
	}
	found, err := g.read(ctx, func(name string) bool { return missing[name] })
	for _, lv := range found {
		delete(missing, plainName(lv.Name))
	}
	return found, len(missing) == 0, err
}

// find returns those of the volumes that exist now. libvirt answers from its last scan, without opening the device.
func (g *volumeGroup) find(ctx context.Context, names ...string) ([]storagexml.LogicalVolume, error) {
	if _, known, err := g.readNamed(ctx, names...); err == nil && known {
		if err := g.scan(ctx); err != nil {
			return nil, err
		}
		if found, all, err := g.readNamed(ctx, names...); err != nil || all {
			return found, err
		}
	}
	inactive := g.activate(ctx) // If one volume fails, LVM still activates the others.
	if err := g.scan(ctx); err != nil {
		return nil, err
	}
	found, all, err := g.readNamed(ctx, names...)
	if err != nil || all {
		return found, err
	}
	if inactive != nil {
		return nil, inactive
	}
	missing := slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		return slices.ContainsFunc(found, func(lv storagexml.LogicalVolume) bool { return lv.Name == name })
	})
	if err := g.checkAbsent(ctx, missing); err != nil {
		return nil, err
	}
	found, _, err = g.readNamed(ctx, names...)
	return found, err
}

// findLogical returns the logical volumes of a name. Only a label whose creation arrived late has several.
func (h *host) findLogical(
	ctx context.Context, pool hypervisor.Pool, name string,
) (g volumeGroup, found []storagexml.LogicalVolume, err error) {
	if err = checkVolumeName(name); err == nil {
		g, err = h.openGroup(ctx, pool.Path)
	}
	if err == nil {
		found, err = g.find(ctx, name)
	}
	if err == nil && len(found) == 0 {
		err = hypervisor.ErrNotFound
	}
	return g, found, err
}

// useLogical returns a volume whose device on this host agrees with the group's metadata.
func (h *host) useLogical(
	ctx context.Context, pool hypervisor.Pool, name string,
) (ref golibvirt.StorageVol, v hypervisor.Volume, err error) {
	g, found, err := h.findLogical(ctx, pool, name)
	if err != nil {
		return ref, v, err
	}
	if found[0].IsStale() { // LVM need not notice that itself.
		return ref, v, fmt.Errorf("%w: it was resized through another host; on this one run: lvchange --refresh %s",
			hypervisor.ErrState, found[0].Path)
	}
	return volumeRef(g.ref, found[0].Name), describeLogical(found[0]), nil
}

func (h *host) getLogical(ctx context.Context, pool hypervisor.Pool, name string) (hypervisor.Volume, error) {
	_, v, err := h.useLogical(ctx, pool, name)
	return v, h.failRead("read volume "+path.Join(pool.Path, name), err)
}

// describe lists the volumes of the last scan in order of name. A local group may have unlisted ones of the operator's.
func (g volumeGroup) describe(
	ctx context.Context, pool hypervisor.Pool, selects hypervisor.Selection,
) (all []hypervisor.Volume, err error) {
	if pool.Shared {
		if err := g.complete(ctx); err != nil && !errors.Is(err, errGroupBusy) {
			return nil, err
		}
	}
	found, err := g.read(ctx, func(name string) bool {
		if selects(name) {
			return true
		}
		all = append(all, hypervisor.Volume{Name: name, Path: path.Join(g.path, name)})
		return false
	})
	for _, lv := range found {
		all = append(all, describeLogical(lv))
	}
	slices.SortStableFunc(all, func(a, b hypervisor.Volume) int { return cmp.Compare(a.Name, b.Name) })
	return slices.CompactFunc(all, func(a, b hypervisor.Volume) bool { return a.Name == b.Name }), err
}

func (h *host) selectLogical(
	ctx context.Context, pool hypervisor.Pool, selects hypervisor.Selection,
) (all []hypervisor.Volume, err error) {
	g, err := h.openGroup(ctx, pool.Path)
	if err == nil {
		err = g.activate(ctx)
	}
	if err == nil {
		err = g.scan(ctx)
	}
	if err == nil {
		all, err = g.describe(ctx, pool, selects)
	}
	return all, h.failRead("list volumes of "+pool.Path, absentAsNotFound(err))
}

// peekLogical activates volumes only in a shared group, and only if the active ones don't add up to its used space.
func (h *host) peekLogical(
	ctx context.Context, pool hypervisor.Pool, selects hypervisor.Selection,
) (all []hypervisor.Volume, err error) {
	g, err := h.findGroup(ctx, pool.Path)
	if isNotFound(err) { // Its volumes aren't gone for that.
		err = fmt.Errorf("%w: libvirt's pool is inactive", hypervisor.ErrState)
	}
	if err == nil {
		all, err = g.describe(ctx, pool, selects)
	}
	return all, h.failRead("look at volumes of "+pool.Path, err)
}

// statLogical adds the logical volumes among paths to infos. It activates nothing in a group that isn't the fleet's.
func (h *host) statLogical(ctx context.Context, paths []string, infos map[string]hypervisor.FileInfo) error {
	names, spellings := map[string][]string{}, map[string][]string{}
	for _, device := range paths {
		if volume, ok := hypervisor.LogicalPath(device); ok {
			volume = path.Clean(volume)
			names[path.Dir(volume)] = append(names[path.Dir(volume)], path.Base(volume))
			spellings[volume] = append(spellings[volume], device)
		}
	}
	for dir, names := range names {
		found, err := h.findInAnyGroup(ctx, dir, names)
		if err != nil {
			return h.failRead("look into "+dir, err)
		}
		for _, lv := range slices.Backward(found) {
			for _, device := range spellings[plainName(lv.Path)] {
				infos[device] = lv.FileInfo()
			}
		}
	}
	return nil
}

func (h *host) findInAnyGroup(ctx context.Context, dir string, names []string) ([]storagexml.LogicalVolume, error) {
	_, isUsed := h.groups.Load(dir)
	if isUsed || slices.ContainsFunc(names, func(name string) bool { return strings.HasPrefix(name, "np-") }) {
		g, err := h.openGroup(ctx, dir)
		if err != nil {
			return nil, err
		}
		return g.find(ctx, names...)
	}
	g, err := h.findGroup(ctx, dir)
	if isNotFound(err) || errors.Is(err, hypervisor.ErrRefused) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	if err := h.refreshPool(ctx, g.ref); err != nil {
		return nil, g.explain(ctx, err)
	}
	found, _, err := g.readNamed(ctx, names...)
	return found, err
}
