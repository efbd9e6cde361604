package libvirt

import (
	"context"
	"encoding/xml"
	"fmt"
	"slices"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/domainxml"
)

// mirrorState is the state of a mirror in the live XML. Only that tells reliably whether it is in step, and whether the
// guest has changed over.
type mirrorState struct {
	dev     string // "" if nothing is mirrored into the file
	ready   string // "yes" once it is in step, "pivot" while the guest changes over
	pivoted bool
}

func parseMirror(text, to string) (state mirrorState, err error) {
	var doc struct {
		Disks []struct {
			Source domainxml.Source `xml:"source"`
			Target struct {
				Dev string `xml:"dev,attr"`
			} `xml:"target"`
			Mirror struct {
				Source domainxml.Source `xml:"source"`
				Ready  string           `xml:"ready,attr"`
			} `xml:"mirror"`
		} `xml:"devices>disk"`
	}
	err = xml.Unmarshal([]byte(text), &doc)
	for _, disk := range doc.Disks {
		switch to {
		case disk.Source.Path():
			state.pivoted = true
		case disk.Mirror.Source.Path():
			state.dev, state.ready = disk.Target.Dev, disk.Mirror.Ready
		}
	}
	return state, err
}

func readMirror(rpc *golibvirt.Libvirt, dom golibvirt.Domain, to string) (mirrorState, error) {
	text, err := rpc.DomainGetXMLDesc(dom, 0)
	if err != nil {
		return mirrorState{}, err
	}
	return parseMirror(text, to)
}

// syncMirror is hypervisor.DiskMoves.MirrorDisk for an active domain. libvirt copies a disk of a persistent domain only
// as a transient job, which ends with the guest's process and leaves the old file in force.
func (h *host) syncMirror(
	ctx context.Context, dom golibvirt.Domain, m hypervisor.Mirror, progress func(hypervisor.JobProgress),
) error {
	text, err := h.readXML(ctx, dom, 0)
	if err != nil {
		return err
	}
	state, err := parseMirror(text, m.To)
	if err == nil && state.dev == "" && !state.pivoted {
		err = h.beginMirror(ctx, dom, text, m)
	}
	if err == nil && !state.pivoted && isBetweenFiles(m) {
		err = h.releaseMirror(ctx, dom, m)
	}
	if err != nil {
		return err
	}
	return h.awaitCopy(ctx, func(rpc *golibvirt.Libvirt) (bool, error) { return pollMirror(rpc, dom, m.To, progress) })
}

// pollMirror reports whether the mirror into a volume is in step.
func pollMirror(
	rpc *golibvirt.Libvirt, dom golibvirt.Domain, to string, progress func(hypervisor.JobProgress),
) (bool, error) {
	state, err := readMirror(rpc, dom, to)
	switch {
	case err != nil, state.pivoted, state.ready == "yes", state.ready == "pivot":
		return true, err
	case state.dev == "":
		return false, fmt.Errorf("%w: the copy ended before it was whole: is its pool full?", hypervisor.ErrAborted)
	}
	_, _, _, done, total, err := rpc.DomainGetBlockJobInfo(dom, state.dev, 0)
	if err == nil && progress != nil {
		progress(hypervisor.JobProgress{
			BytesTotal: int64(total), BytesDone: int64(done), BytesRemaining: int64(total - done),
		})
	}
	return false, err
}

func (h *host) beginMirror(ctx context.Context, dom golibvirt.Domain, live string, m hypervisor.Mirror) error {
	decoded, err := h.decodeDomain(ctx, live)
	if err != nil {
		return err
	}
	i := slices.IndexFunc(decoded.Disks, func(disk domainxml.DiskTarget) bool { return disk.Path == m.From })
	if i < 0 {
		return fmt.Errorf("%w: it has no such disk", hypervisor.ErrNotFound)
	}
	if err := h.refuseDiskWhilePaused(ctx, dom); err != nil {
		return err
	}
	var params []golibvirt.TypedParam
	if isBetweenFiles(m) { // Until releaseMirror, QEMU could allocate many GiB of holes in a second.
		params = append(params, bandwidthParam(1<<20))
	}
	return h.startMirror(ctx, dom, decoded.Disks[i].Dev, hypervisor.Content{Path: m.To, Format: m.Format}, params...)
}

func isBetweenFiles(m hypervisor.Mirror) bool {
	return hypervisor.TypeOf(m.From).Traits().Files && hypervisor.TypeOf(m.To).Traits().Files
}

// releaseMirror lets the copy of a sparse file have holes, and then lifts the limit with which its mirror began.
func (h *host) releaseMirror(ctx context.Context, dom golibvirt.Domain, m hypervisor.Mirror) error {
	from, err := h.readImage(ctx, m.From, m.Format)
	if err != nil && !isUnreadable(err) {
		return err
	}
	switch err = nil; {
	case m.Format == "raw" && from.Allocated < from.FileBytes:
		err = h.monitor(ctx, dom).AllowHoles(m.To)
	case m.Format == "qcow2" && from.isPreallocated():
		err = h.monitor(ctx, dom).DetectZeros(m.To)
	}
	if isRefusal(err) {
		h.opts.Logger.Debug("a copy may allocate its holes", "file", m.To, "error", err)
	} else if err != nil {
		return err
	}
	return h.do(ctx, func(rpc *golibvirt.Libvirt) error {
		state, err := readMirror(rpc, dom, m.To)
		if err != nil || state.dev == "" || state.ready == "pivot" { // pollMirror tells how it has ended.
			return err
		}
		return rpc.DomainBlockJobSetSpeed(dom, state.dev, 0, 0)
	})
}

// pivotDisk is hypervisor.DiskMoves.PivotDisk.
func (h *host) pivotDisk(ctx context.Context, dom golibvirt.Domain, m hypervisor.Mirror) error {
	asked := false
	return h.awaitCopy(ctx, func(rpc *golibvirt.Libvirt) (bool, error) {
		state, err := readMirror(rpc, dom, m.To)
		switch {
		case err != nil, state.pivoted:
			return true, err
		case state.dev == "":
			return false, fmt.Errorf("%w: nothing is mirrored into it", hypervisor.ErrNotFound)
		case asked, state.ready == "pivot":
			return false, nil
		}
		err = rpc.DomainBlockJobAbort(dom, state.dev, golibvirt.DomainBlockJobAbortPivot)
		asked = err == nil // awaitCopy repeats a call that has not got the domain's lock.
		return false, err
	})
}
