package libvirt

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	golibvirt "github.com/digitalocean/go-libvirt"
	"github.com/google/uuid"

	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/domainxml"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/reply"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/sanlock"
)

const sanlockPIDFile = "/run/sanlock/sanlock.pid"

// checkWatchdog establishes that the running sanlock uses the watchdog, in which case it joins no lockspace without
// one, and that the kernel has one armed that fires before other hosts count on it.
func (h *host) checkWatchdog(ctx context.Context) error {
	text, err := h.readKernelFile(ctx, sanlockPIDFile)
	if pid, _ := strconv.Atoi(text); err == nil {
		text, err = h.readKernelFile(ctx, fmt.Sprintf("/proc/%d/cmdline", pid))
	}
	if err != nil {
		return err
	}
	if !sanlock.UsesWatchdog(text) {
		return leaseProblemf("sanlock runs without -w 1, so no watchdog is known to reset the host: " +
			"add that option, and reboot the host")
	}
	verdict := leaseProblemf("/sys/class/watchdog shows no active watchdog: give wdmd a device that is listed there")
	for n := range 4 {
		device := fmt.Sprintf("/sys/class/watchdog/watchdog%d", n)
		if text, err = h.readKernelFile(ctx, device+"/state"); isFileMissing(err) || text == "inactive" {
			continue
		}
		if err == nil {
			text, err = h.readKernelFile(ctx, device+"/timeout")
		}
		if err != nil {
			return err
		}
		if timeout, err := time.ParseDuration(text + "s"); err != nil || timeout > sanlock.WatchdogTimeout {
			return leaseProblemf("%s fires after %s s, later than other hosts expect: "+
				"leave sanlock's watchdog_fire_timeout at 60", device, text)
		}
		verdict = nil
	}
	return verdict
}

func fileProbe(file string) (dom golibvirt.Domain, definition string) {
	id := uuid.NewSHA1(poolNamespace, []byte("read "+file)) // The next call removes a probe that a crash has left.
	dom = golibvirt.Domain{Name: "np-read-" + id.String()[:8], UUID: golibvirt.UUID(id), ID: -1}
	return dom, domainxml.FileProbeXML(dom.Name, id.String(), file)
}

// readKernelFile returns the text of a tiny file in a folder that no pool can scan, as the disk of a probe that never
// runs. libvirt refuses to read beyond the end, and such files have no size, so it is read byte by byte.
func (h *host) readKernelFile(ctx context.Context, file string) (string, error) {
	const limit = 1024
	dom, definition := fileProbe(file)
	return query(ctx, h, func(rpc *golibvirt.Libvirt) (string, error) {
		defer rpc.DomainUndefineFlags(dom, 0)
		var text []byte
		for range limit {
			next, err := rpc.DomainBlockPeek(dom, file, uint64(len(text)), 1, 0)
			switch {
			case reply.HasCode(err, golibvirt.ErrInvalidArg):
				return strings.TrimSpace(string(text)), nil
			case reply.HasCode(err, golibvirt.ErrNoDomain): // at first, and when another reader has finished
				_, err = rpc.DomainDefineXMLFlags(definition, 0)
			}
			if text = append(text, next...); err != nil {
				return "", err
			}
		}
		return "", leaseProblemf("%s is too long", file)
	})
}
