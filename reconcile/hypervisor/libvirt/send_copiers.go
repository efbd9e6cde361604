package libvirt

import (
	"context"
	"errors"
	"fmt"
	"path"
	"strings"
	"time"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/internal/xmlpatch"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/domainxml"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/reply"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/storagexml"
)

// sendRange copies a range of the file, and compares the result. The hosts do that by checksums, so that the data
// crosses the network once. It is read back instead within a host, if there is little, or if a host computes none.
func (s *sending) sendRange(ctx context.Context, r hypervisor.Range) error {
	_, _, allocated, err := s.source.rpc.StorageVolGetInfo(s.from)
	if err != nil {
		return err
	}
	bySums := !s.CallerVerifies && !s.IsLocal() && min(int64(allocated), r.Length) > worthSums
	compare := func(dom golibvirt.Domain, to sendTarget) error { return s.compare(ctx, dom, to, r.Offset, r.Length) }
	err = s.onCopiers(r.Offset, r.Length, func(dom golibvirt.Domain, to sendTarget) error {
		if err := s.mirror(ctx, dom, to, r.Length); err != nil || bySums || s.CallerVerifies {
			return err
		}
		return compare(dom, to)
	})
	if err != nil || !bySums {
		return err
	}
	isDense := int64(allocated) > r.Length-r.Length/8 // The search for a few holes would take longer than their hashing.
	if err = s.compareSums(ctx, r, isDense); !errors.Is(err, errNoSums) {
		return err
	}
	s.h.opts.Logger.Info("a host can't compute checksums, so the copy is read back", "file", s.From, "error", err)
	return s.onCopiers(r.Offset, r.Length, compare)
}

// onCopiers opens a range of the file and of its copy in two paused copiers, and calls fn with the source's.
//
// The destination's copier is the first half of a migration, for which libvirt serves its disk over NBD, on the address
// and ports and with the certificates of migrations. The source's copier mirrors its disk there. It isn't migrated,
// because libvirt refuses that for a domain that ends with its connection, as both of these do. Within a host, the
// source's copier mirrors straight into the other file.
func (s *sending) onCopiers(offset, length int64, fn func(golibvirt.Domain, sendTarget) error) (err error) {
	text, err := s.copierXML(s.source, domainxml.CopierSource{
		Path: path.Join(s.FromPool.Path, s.From), ReadOnly: s.ReadOnly, Offset: offset, Length: length,
	})
	if err != nil {
		return err
	}
	dom, err := s.source.rpc.DomainCreateXML(text, golibvirt.DomainStartPaused|golibvirt.DomainStartAutodestroy)
	if err != nil {
		return err
	}
	defer func() {
		if stopErr := s.stopCopiers(dom); stopErr != nil { // Neither error is wrapped, because this is no refusal.
			err = fmt.Errorf("a copier may be left: %v (the copy's error: %v)", stopErr, err)
		}
	}()
	s.advances.Add(1)
	file := domainxml.CopierSource{Path: path.Join(s.ToPool.Path, s.To), Offset: offset, Length: length}
	var to sendTarget = file
	if !s.IsLocal() {
		if to, err = s.startReceiver(dom, file); err != nil {
			return err
		}
	}
	s.advances.Add(1)
	return fn(dom, to)
}

// copierXML returns the copier of a file at one end. It is emulated, like the probe that has tested the route.
func (s *sending) copierXML(end *session, file domainxml.CopierSource) (string, error) {
	model, _, _, _, _, _, _, _, err := end.rpc.NodeGetInfo()
	var arch []byte
	for _, c := range model {
		arch = append(arch, byte(c))
	}
	return domainxml.CopierXML("qemu", strings.TrimRight(string(arch), "\x00"), copierID(s.guest).String(),
		[]domainxml.CopierSource{file}), err
}

// sendTarget is what the source's copier writes to and reads back: a file, or the export of another copier.
type sendTarget interface {
	MirrorXML() string
	DiskXML() string
}

// startReceiver starts the destination's copier, and returns where it serves its disk.
func (s *sending) startReceiver(
	dom golibvirt.Domain, file domainxml.CopierSource,
) (export domainxml.Export, err error) {
	text, err := s.copierXML(s.dest, file)
	if err != nil {
		return export, err
	}
	if _, err := parsePeer(peerURIOf(s.Dest)); err != nil {
		return export, fmt.Errorf("%w: %w", hypervisor.ErrRefused, err)
	}
	if !s.Encrypted { // Only hosts that were set up for live migrations have a network that is trusted with plain disks.
		if err := probeLogin(s.source, dom, peerURIOf(s.Dest)); err != nil {
			return export, err
		}
	}
	// An offline migration yields a cookie and leaves no job. <nbd/> asks for the server. It lists no disks, so the
	// destination never creates a file that is missing.
	cookie, _, err := s.source.rpc.DomainMigrateBegin3Params(dom, nil,
		uint32(golibvirt.MigrateOffline|golibvirt.MigratePersistDest))
	if err != nil {
		return export, err
	}
	offer, err := parseCookie(cookie)
	if err != nil {
		return export, err
	}
	params := []golibvirt.TypedParam{textParam(golibvirt.MigrateParamDestXML, text)}
	if s.Address != "" {
		params = append(params, uriParam(s.Address))
	}
	cookie, uri, err := s.dest.rpc.DomainMigratePrepare3Params(params,
		[]byte(offer.Document(offer.Put("nbd", "<nbd/>"))+"\x00"), uint32(golibvirt.MigrateNonSharedDisk|tlsFlag(s.Encrypted)))
	if err != nil {
		return export, err
	}
	answer, err := parseCookie(cookie)
	export = domainxml.Export{
		Host: hostOf(strings.Join(uri, "")), Port: answer.Child("nbd").Attr("port"), TLS: s.Encrypted,
	}
	if err == nil && export.Port == "" {
		err = fmt.Errorf("%w: the destination has started no NBD server", hypervisor.ErrRefused)
	}
	return export, err
}

// parseCookie parses what libvirt passes between the phases of a migration: XML that ends with a zero byte.
func parseCookie(cookie []byte) (*xmlpatch.Element, error) {
	root, err := xmlpatch.Parse(strings.TrimSuffix(string(cookie), "\x00"))
	if err != nil {
		return nil, fmt.Errorf("%w: migration cookie: %w", hypervisor.ErrRefused, err)
	}
	return root, nil
}

// preparationDeadline returns when a mirror that begins now must show progress. QEMU first zeroes the target and maps
// the source, without any figures. That gets a second for each GiB.
func preparationDeadline(length int64) *time.Time {
	return new(time.Now().Add(time.Duration(length>>30) * time.Second))
}

// mirror copies the disk. QEMU calls a mirror ready only after its target has been flushed.
func (s *sending) mirror(ctx context.Context, dom golibvirt.Domain, to sendTarget, length int64) error {
	rpc, dev := s.source.rpc, domainxml.CopierDisk(0)
	limit := bandwidthParam(s.BandwidthMiBps << 20)
	buffer := bufferParam(length, s.BandwidthMiBps<<20)
	err := rpc.DomainBlockCopy(dom, dev, to.MirrorXML(), []golibvirt.TypedParam{limit, buffer},
		golibvirt.DomainBlockCopyReuseExt)
	if err != nil {
		return err
	}
	preparing := preparationDeadline(length)
	s.busyUntil.Store(preparing)
	defer s.busyUntil.Store(nil)
	var zeroed uint64
	err = pollJob(ctx, func() (bool, error) {
		found, _, _, done, total, err := rpc.DomainGetBlockJobInfo(dom, dev, 0)
		if err != nil {
			return false, err
		}
		if found == 0 {
			return false, errCopyEnded
		}
		if done > 0 {
			s.busyUntil.CompareAndSwap(preparing, nil)
		} else if _, _, allocated, err := s.dest.rpc.StorageVolGetInfo(s.to); err == nil && allocated > zeroed {
			zeroed = allocated // A file system that can't punch holes, such as NFS 3, gets real zeros first.
			s.advances.Add(1)
		}
		if total > 1 && done+1 >= total { // libvirt holds the last byte back until the mirror is ready.
			s.busyUntil.CompareAndSwap(nil, new(time.Now().Add(s.h.opts.stretch(flushPatience))))
		}
		s.report(hypervisor.SendProgress{Done: int64(done), Total: int64(total)})
		return total > 0 && done == total, nil
	})
	if err != nil {
		return err
	}
	return rpc.DomainBlockJobAbort(dom, dev, 0)
}

// compare reads the copy back to the source's copier, and fails unless it equals the original. It settles for
// samples if the host refuses to begin, as do RHEL and its relatives, whose QEMU lacks the quorum driver.
func (s *sending) compare(
	ctx context.Context, dom golibvirt.Domain, copied sendTarget, offset, length int64,
) error {
	monitor := copierMonitor(s.source.rpc, dom)
	err := s.source.rpc.DomainAttachDevice(dom, copied.DiskXML())
	if err == nil {
		err = monitor.BeginComparison(path.Join(s.FromPool.Path, s.From), offset, length, s.BandwidthMiBps<<20)
	}
	if isRefusal(err) {
		s.h.opts.Logger.Info("QEMU can't compare the copy, so samples are compared", "file", s.From, "error", err)
		return s.compareSamples(ctx, offset, length)
	}
	if err != nil {
		return err
	}
	return s.awaitComparison(ctx, monitor, length)
}

func (s *sending) awaitComparison(ctx context.Context, monitor storagexml.Monitor, length int64) error {
	s.busyUntil.Store(preparationDeadline(length)) // The comparison is a mirror too.
	defer s.busyUntil.Store(nil)
	return pollJob(ctx, func() (bool, error) {
		done, total, equal, err := monitor.PollComparison()
		if done > 0 {
			s.busyUntil.Store(nil)
		}
		if err == nil {
			s.report(hypervisor.SendProgress{Comparing: true, Done: done, Total: total})
		}
		return equal, err
	})
}

// pollJob polls until a job is done, less often the longer it takes.
func pollJob(ctx context.Context, poll func() (done bool, err error)) error {
	for wait := progressInterval / 50; pause(ctx, wait); wait = min(wait*3/2, progressInterval) {
		if done, err := poll(); done || err != nil {
			return err
		}
	}
	return ctx.Err()
}

// stopCopiers ends both copiers, the sender first. libvirt answers once their processes are gone. Their disks are raw,
// so they hold no tables that a kill could lose.
func (s *sending) stopCopiers(dom golibvirt.Domain) error {
	for _, end := range []*session{s.source, s.dest} {
		s.advances.Add(1)
		if err := end.rpc.DomainDestroy(dom); err != nil && !reply.HasCode(err, golibvirt.ErrNoDomain) {
			return err
		}
	}
	return nil
}
