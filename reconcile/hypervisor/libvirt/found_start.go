package libvirt

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/foundxml"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/reply"
)

// checkStart adds the obstacles to a domain's next start on this host, before or after a reboot.
func (h *host) checkStart(ctx context.Context, id, text string, found *hypervisor.Found) error {
	needs, err := foundxml.StartNeeds(text)
	for _, n := range needs {
		o, err := h.judgeStartNeed(ctx, id, found, n)
		if reply.Is(err) || hypervisor.FailedSubdriver(err) != "" || hypervisor.IsPoolSilent(err) {
			o = hypervisor.Obstacle{Prevents: hypervisor.CanStartAgain, Maybe: true,
				Why:  fmt.Sprintf("libvirt can't tell whether its host has the %s %s", n.Kind, n.Name),
				Cure: "see `novaplan doctor`"}
		} else if err != nil {
			return err
		}
		if o.Why != "" {
			o.Subject = n.Subject
			found.Obstacles = append(found.Obstacles, o)
		}
	}
	return err
}

// checkNewDevices compares each block device that a running guest has open with the one that its definition names
// instead. A slip in the lasting name would otherwise show only after the shutdown.
func (h *host) checkNewDevices(
	ctx context.Context, id string, found *hypervisor.Found, live []hypervisor.FoundDisk,
) error {
	for _, now := range live {
		next := diskAt(found.Disks, now.Target)
		if next == nil || next.Path == now.Path || !isLocalDevice(next) || !isLocalDevice(&now) {
			continue
		}
		differs, err := query(ctx, h, func(rpc *golibvirt.Libvirt) (bool, error) {
			return beginDifferently(rpc, now.Path, next.Path)
		})
		if err != nil && !reply.Is(err) {
			return err
		}
		if err != nil || differs {
			found.Obstacles = append(found.Obstacles, hypervisor.Obstacle{
				Prevents: hypervisor.CanStartAgain, Maybe: true, Subject: now.Target,
				Why: fmt.Sprintf("%s is %s now and %s at its next start, which is missing or doesn't begin with the "+
					"same data", now.Target, now.Path, next.Path),
				Cure: "correct the name with `virsh edit " + id + "`",
			})
		}
	}
	return nil
}

// beginDifferently tries several times, because the guest may write to its device between two looks.
func beginDifferently(rpc *golibvirt.Libvirt, one, other string) (bool, error) {
	for range 3 {
		a, errOne := peekDevice(rpc, one)
		b, errOther := peekDevice(rpc, other)
		if err := cmp.Or(errOne, errOther); err != nil || bytes.Equal(a, b) {
			return false, err
		}
	}
	return true, nil
}

// noteSavedDevices fills in the hypervisor.FoundDisk.SavedPath of a domain that isn't active.
func (h *host) noteSavedDevices(ctx context.Context, dom golibvirt.Domain, disks []hypervisor.FoundDisk) error {
	if !slices.ContainsFunc(disks, func(d hypervisor.FoundDisk) bool { return isLocalDevice(&d) }) {
		return nil
	}
	text, err := query(ctx, h, func(rpc *golibvirt.Libvirt) (string, error) {
		if isSaved, err := rpc.DomainHasManagedSaveImage(dom, 0); err != nil || isSaved == 0 {
			return "", err
		}
		return rpc.DomainManagedSaveGetXMLDesc(dom, 0)
	})
	if err != nil || text == "" {
		return err
	}
	saved, err := foundxml.Describe(text)
	for _, was := range saved.Disks {
		if d := diskAt(disks, was.Target); d != nil && d.Path != was.Path {
			d.SavedPath = was.Path
		}
	}
	return err
}

func diskAt(disks []hypervisor.FoundDisk, target string) *hypervisor.FoundDisk {
	if i := slices.IndexFunc(disks, func(d hypervisor.FoundDisk) bool { return d.Target == target }); i >= 0 {
		return &disks[i]
	}
	return nil
}

func isLocalDevice(d *hypervisor.FoundDisk) bool { return foundxml.IsDevice(d.Path) && !d.CDROM }

// judgeStartNeed returns the zero Obstacle if the host meets a need, and nothing suggests that a reboot changes that.
func (h *host) judgeStartNeed(
	ctx context.Context, id string, found *hypervisor.Found, n foundxml.StartNeed,
) (o hypervisor.Obstacle, err error) {
	switch n.Kind {
	case foundxml.NeedSecret:
		if h.installsSecret(ctx, found, n.Name) {
			return o, nil
		}
		return query(ctx, h, func(rpc *golibvirt.Libvirt) (hypervisor.Obstacle, error) {
			return judgeSecret(rpc, id, n)
		})
	case foundxml.NeedMdev:
		return query(ctx, h, func(rpc *golibvirt.Libvirt) (hypervisor.Obstacle, error) {
			return judgeMdev(rpc, n.Name)
		})
	case foundxml.NeedMount, foundxml.NeedLogin:
		if provided, err := h.isProvidedAtBoot(ctx, n.Need); provided || err != nil && !reply.Is(err) {
			return o, err
		}
		return describeUnprovided(id, n), nil
	case foundxml.NeedPort:
		return describeUnprovided(id, n), nil
	}
	why, _, err := h.findNeed(ctx, id, found, n.Need)
	if why != "" {
		o = hypervisor.Obstacle{Prevents: hypervisor.CanStartAgain, Why: "its host " + why,
			Cure: "provide that there, or change the guest with `virsh edit " + id + "`"}
	}
	return o, err
}

// judgeSecret looks for a secret, and whether it outlasts libvirt's daemon. It doesn't ask for the value.
func judgeSecret(rpc *golibvirt.Libvirt, domain string, n foundxml.StartNeed) (o hypervisor.Obstacle, _ error) {
	secret, err := lookUpSecret(rpc, n.Name)
	if reply.HasCode(err, golibvirt.ErrNoSecret) {
		return hypervisor.Obstacle{Prevents: hypervisor.CanStartAgain, Cure: adviseOnSecret(domain, "its host", n),
			Why: fmt.Sprintf("its %s needs the secret %s, which its host lacks", n.Subject, n.Name)}, nil
	} else if err != nil {
		return o, err
	}
	text, err := rpc.SecretGetXMLDesc(secret, 0)
	if strings.Contains(text, "<secret ephemeral='yes'") { // libvirt stores the value when this changes.
		o = hypervisor.Obstacle{Prevents: hypervisor.CanStartAfterReboot,
			Why: fmt.Sprintf("its %s needs the secret %s, which libvirt keeps only in memory", n.Subject, n.Name),
			Cure: fmt.Sprintf("run on its host `virsh secret-dumpxml %x | sed 1s/yes/no/ | "+
				"virsh secret-define /dev/stdin`", secret.UUID)}
	}
	return o, err
}

// adviseOnSecret says how to define a secret that is missing. Nova gives a TPM's secret the UUID that it has in the key
// manager.
func adviseOnSecret(domain, host string, n foundxml.StartNeed) string {
	if strings.Contains(n.Name, " ") {
		return "define a secret with that usage on " + host + ", with `virsh secret-define` and `virsh secret-set-value`"
	}
	value, usage, plain := "its passphrase", "", " --plain"
	switch n.Usage {
	case "vtpm":
		value = "its passphrase, which OpenStack keeps in its key manager under that UUID,"
		usage = "<usage type='vtpm'><name>" + domain + "</name></usage>"
	case "ceph":
		value, plain = "the Ceph user's key", ""
	}
	return fmt.Sprintf("put %[1]s into the file key on %[5]s, without a newline, and run there "+
		"`test -s key && echo \"<secret private='yes'><uuid>%[2]s</uuid>%[3]s</secret>\" | "+
		"virsh secret-define /dev/stdin && virsh secret-set-value %[2]s --file key%[4]s`",
		value, n.Name, usage, plain, host)
}

// judgeMdev looks for a mediated device, and whether it comes back with its host.
func judgeMdev(rpc *golibvirt.Libvirt, id string) (o hypervisor.Obstacle, _ error) {
	const flags = golibvirt.ConnectListNodeDevicesCapMdev
	devices, _, err := rpc.ConnectListAllNodeDevices(1, uint32(flags))
	if err != nil {
		return o, err
	}
	at := slices.IndexFunc(devices, func(d golibvirt.NodeDevice) bool {
		return strings.HasPrefix(d.Name, "mdev_"+strings.ReplaceAll(id, "-", "_"))
	})
	if at < 0 {
		return hypervisor.Obstacle{Prevents: hypervisor.CanStartAgain, Why: "its host lacks the mediated device " + id,
			Cure: "make it there with `mdevctl define --auto` and `mdevctl start`"}, nil
	}
	name := devices[at].Name
	if active, err := rpc.NodeDeviceIsActive(name); err == nil && active == 0 {
		return hypervisor.Obstacle{Prevents: hypervisor.CanStartAgain,
			Why:  "the mediated device " + id + " is inactive",
			Cure: "run on its host `virsh nodedev-start " + name + "`"}, nil
	}
	autostart, err := rpc.NodeDeviceGetAutostart(name) // libvirt before 7.8 refuses these two calls.
	if autostart == 1 || err != nil && !reply.Is(err) {
		return o, err
	}
	return hypervisor.Obstacle{Prevents: hypervisor.CanStartAfterReboot, Maybe: true,
		Why:  "libvirt doesn't know the mediated device " + id + " to start with its host",
		Cure: fmt.Sprintf("run there `mdevctl define --uuid %s; mdevctl modify --auto --uuid %[1]s`", id)}, nil
}

// isProvidedAtBoot reports whether an active pool with autostart mounts a folder, or logs in to the target of a device.
func (h *host) isProvidedAtBoot(ctx context.Context, n foundxml.Need) (bool, error) {
	kinds := golibvirt.ConnectListStoragePoolsNetfs | golibvirt.ConnectListStoragePoolsFs |
		golibvirt.ConnectListStoragePoolsVstorage
	if n.Kind == foundxml.NeedLogin {
		kinds = golibvirt.ConnectListStoragePoolsIscsi
	}
	pools, err := query(forSearch(ctx), h, func(rpc *golibvirt.Libvirt) ([]golibvirt.StoragePool, error) {
		const works = golibvirt.ConnectListStoragePoolsActive | golibvirt.ConnectListStoragePoolsAutostart
		pools, _, err := rpc.ConnectListAllStoragePools(1, kinds|works)
		return pools, err
	})
	if len(pools) > 0 && n.Kind == foundxml.NeedLogin {
		volume, err := query(forSearch(ctx), h, func(rpc *golibvirt.Libvirt) (golibvirt.StorageVol, error) {
			return rpc.StorageVolLookupByPath(n.Name)
		})
		return slices.ContainsFunc(pools, func(p golibvirt.StoragePool) bool { return p.Name == volume.Pool }), err
	}
	for _, pool := range pools {
		if doc, err := h.readPoolXML(ctx, pool); err != nil || path.Clean(doc.Path) == n.Name {
			return err == nil, err
		}
	}
	return false, err
}

// describeUnprovided returns the obstacle for a mount, a device or a port that libvirt doesn't bring back at boot.
func describeUnprovided(domain string, n foundxml.StartNeed) hypervisor.Obstacle {
	o := hypervisor.Obstacle{Prevents: hypervisor.CanStartAfterReboot, Maybe: true}
	vouch := fmt.Sprintf(" and say so with ignore_obstacles = [%q]", n.Subject)
	switch name := path.Base(n.Name); {
	case n.Kind == foundxml.NeedPort:
		o.Why = "Nova has set up the host's end of its interface (" + n.Name + ")"
		o.Cure = "have the host set that up at boot," + vouch
	case n.Kind == foundxml.NeedMount:
		o.Why = n.Subject + " needs the share that nova-compute has mounted on " + n.Name
		o.Cure = "start a libvirt pool of type netfs with autostart there; or put the mount into the host's fstab," +
			vouch
	case strings.HasPrefix(name, "os-brick"), strings.HasPrefix(name, "crypt-"), strings.HasSuffix(name, "-dmcrypt"):
		o.Why = n.Subject + " is " + n.Name + ", which Nova has set up for an encrypted disk"
		o.Cure = "name the device behind a link with `virsh edit " + domain + "`, or copy a mapping into a file with " +
			"`virsh blockcopy`, which decrypts it; or have the host set it up at boot," + vouch
	default:
		o.Why = n.Subject + " is " + n.Name + ", and nothing is known to connect the host to it at boot"
		o.Cure = "start a libvirt pool of type iscsi with autostart for its target; or have the host connect " +
			"otherwise," + vouch
	}
	return o
}
