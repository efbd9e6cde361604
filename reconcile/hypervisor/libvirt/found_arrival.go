package libvirt

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	golibvirt "github.com/digitalocean/go-libvirt"
	"github.com/google/uuid"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/capsxml"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/foundxml"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/reply"
)

// checkArrival is hypervisor.DomainInspector.CheckArrival.
func (h *host) checkArrival(ctx context.Context, a hypervisor.Arrival) ([]hypervisor.Obstacle, error) {
	text, err := foundxml.Unpack(a.Document)
	if err != nil {
		return nil, fmt.Errorf("%w: the definition: %w", hypervisor.ErrUnsupported, err)
	}
	guest, err := h.describeFound(ctx, text)
	if err != nil {
		return nil, err
	}
	var lacks hypervisor.Found
	if err := h.findDisks(ctx, guest, a.Brought, &lacks); err != nil {
		return nil, err
	}
	needs, err := foundxml.Needs(text)
	for _, n := range needs {
		if n.Kind == foundxml.NeedFolder && slices.Contains(a.Folders, n.Name) ||
			n.Kind == foundxml.NeedSecret && h.installsSecret(ctx, &guest.Found, n.Name) {
			continue
		}
		why, cure, err := h.findNeed(ctx, a.UUID, &guest.Found, n)
		if err != nil {
			return nil, err
		}
		if n.Kind == foundxml.NeedSecret && n.Name == foundxml.TPMSecret(text) {
			cure = adviseOnSecret(a.UUID, "that host", foundxml.StartNeed{Need: n, Usage: "vtpm"})
		}
		if why != "" {
			prevent(&lacks, why, cure, hypervisor.CanMove)
		}
	}
	return lacks.Obstacles, err
}

// findDisks looks for the files of the disks that a guest doesn't bring along.
func (h *host) findDisks(ctx context.Context, guest *foundDefinition, brought []string, lacks *hypervisor.Found) error {
	for _, disk := range guest.Disks {
		if slices.Contains(brought, disk.Target) || slices.Contains(brought, disk.Path) || disk.Block {
			continue
		}
		if volume := guest.lostVolumes[disk.Target]; volume != "" {
			prevent(lacks, "lacks "+volume, "define that pool there", hypervisor.CanMove)
		}
		if disk.Path == "" {
			continue
		}
		files, err := h.readChain(ctx, &disk, guest.chains[disk.Target])
		for _, file := range files {
			if _, err := h.readImage(ctx, file, "raw"); isFileMissing(err) && !foundxml.IsDevice(file) {
				prevent(lacks, "lacks "+file+", the data file of "+disk.Target, adviseOnFile(&disk, file),
					hypervisor.CanMove)
			}
		}
		switch {
		case errors.Is(err, errBrokenChain):
			file := disk.Backing[len(disk.Backing)-1]
			prevent(lacks, "lacks "+file+", on which "+disk.Target+" stands", adviseOnFile(&disk, file),
				hypervisor.CanMove)
		case isFileMissing(err):
			prevent(lacks, "lacks "+disk.Path+", which is "+disk.Target, adviseOnFile(&disk, disk.Path),
				hypervisor.CanMove)
		case err != nil && !isUnreadable(err):
			return err
		}
	}
	return nil
}

// adviseOnFile says how to give a destination one of the files of a disk that isn't copied.
func adviseOnFile(disk *hypervisor.FoundDisk, file string) string {
	if !disk.ReadOnly && (file == disk.Path || file == disk.DataFile) {
		return hypervisor.AdviseMounting(file)
	}
	return "put it on shared storage, or copy it there with `cp -p` or `rsync -t`"
}

// findNeed returns how the host falls short of a need, or "" if it doesn't or can't tell.
func (h *host) findNeed(
	ctx context.Context, id string, guest *hypervisor.Found, n foundxml.Need,
) (why, cure string, err error) {
	lacks := false
	switch n.Kind {
	case foundxml.NeedFile:
		_, err = h.readImage(ctx, n.Name, "raw")
		lacks = isFileMissing(err) && !foundxml.IsDevice(n.Name)
	case foundxml.NeedFolder:
		err = h.inFolder(ctx, n.Name, func(golibvirt.StoragePool) error { return nil })
		lacks = isFileMissing(err)
	case foundxml.NeedFilter, foundxml.NeedNetwork, foundxml.NeedSecret:
		err = h.do(ctx, func(rpc *golibvirt.Libvirt) error { return lookUpNeed(rpc, n) })
		lacks = reply.HasCode(err, golibvirt.ErrNoNwfilter, golibvirt.ErrNoNetwork, golibvirt.ErrNoSecret)
	case foundxml.NeedEmulator, foundxml.NeedFirmware, foundxml.NeedDisplay:
		lacks, err = h.lacksInQEMU(ctx, guest, n)
	case foundxml.NeedUnused:
		var user string
		if user, err = h.findHolder(ctx, id, n.Name); user != "" {
			return "has given " + n.Name + " to domain " + user, "change that of one of them with `virsh edit`", nil
		}
	case foundxml.NeedHugePages:
		if lacks, err = h.lacksHugePages(ctx, guest.MemoryMiB, n.Name); lacks {
			return fmt.Sprintf("lacks %d MiB of free huge pages", guest.MemoryMiB),
				"reserve them there with `virsh allocpages`, or remove <hugepages> with `virsh edit`", nil
		}
	default:
		var machine capsxml.Machine
		machine, err = h.readMachine(ctx)
		lacks = capsxml.Lacks(map[foundxml.NeedKind][]string{
			foundxml.NeedCPU: machine.CPUs, foundxml.NeedNode: machine.Nodes, foundxml.NeedSecurity: machine.Security,
		}[n.Kind], n.Name)
	}
	switch {
	case lacks && (n.Kind == foundxml.NeedCPU || n.Kind == foundxml.NeedNode):
		return fmt.Sprintf("lacks the %s %s, to which the guest is pinned", n.Kind, n.Name),
			"change the pinning with `virsh edit`", nil
	case lacks:
		return fmt.Sprintf("lacks the %s %s", n.Kind, n.Name),
			"provide it there, or change the guest with `virsh edit`", nil
	case isUnreadable(err) || hypervisor.FailedSubdriver(err) != "":
		return "", "", nil
	}
	return "", "", err
}

func lookUpNeed(rpc *golibvirt.Libvirt, n foundxml.Need) (err error) {
	switch n.Kind {
	case foundxml.NeedFilter:
		_, err = rpc.NwfilterLookupByName(n.Name)
	case foundxml.NeedNetwork:
		_, err = rpc.NetworkLookupByName(n.Name)
	default:
		_, err = lookUpSecret(rpc, n.Name)
	}
	return err
}

// lookUpSecret finds a secret by the name of a foundxml.NeedSecret.
func lookUpSecret(rpc *golibvirt.Libvirt, name string) (golibvirt.Secret, error) {
	kind, usage, byUsage := strings.Cut(name, " ")
	switch id, _ := uuid.Parse(name); {
	case !byUsage:
		return rpc.SecretLookupByUUID(golibvirt.UUID(id))
	case kind == "ceph":
		return rpc.SecretLookupByUsage(int32(golibvirt.SecretUsageTypeCeph), usage)
	case kind == "passphrase":
		return rpc.SecretLookupByUsage(int32(golibvirt.SecretUsageTypeVolume), usage)
	}
	return rpc.SecretLookupByUsage(int32(golibvirt.SecretUsageTypeIscsi), usage)
}

// lacksInQEMU asks for an emulator, or for what the host's usual one offers to a machine like the guest's.
func (h *host) lacksInQEMU(ctx context.Context, guest *hypervisor.Found, n foundxml.Need) (bool, error) {
	var emulator, machine golibvirt.OptString
	if n.Kind == foundxml.NeedEmulator {
		emulator = golibvirt.OptString{n.Name}
	} else {
		machine = golibvirt.OptString{guest.Machine}
	}
	text, err := query(ctx, h, func(rpc *golibvirt.Libvirt) (string, error) {
		return rpc.ConnectGetDomainCapabilities(emulator, golibvirt.OptString{guest.Arch}, machine,
			golibvirt.OptString{guest.VirtType}, 0)
	})
	if err != nil || n.Kind == foundxml.NeedEmulator {
		return n.Kind == foundxml.NeedEmulator && reply.HasErrno(err, reply.ENOENT), err
	}
	offered, err := capsxml.ParseDomain(text)
	if n.Kind == foundxml.NeedFirmware {
		return capsxml.Lacks(offered.Firmware, n.Name), err
	}
	return capsxml.Lacks(offered.Graphics, n.Name), err
}

// findHolder returns the name of a domain other than id that has something for itself, or "".
func (h *host) findHolder(ctx context.Context, id, what string) (string, error) {
	domains, err := query(ctx, h, func(rpc *golibvirt.Libvirt) ([]golibvirt.Domain, error) {
		domains, _, err := rpc.ConnectListAllDomains(1, 0)
		return domains, err
	})
	for _, dom := range domains {
		text, err := h.readXML(ctx, dom, 0)
		if err != nil && !reply.Is(err) {
			return "", err
		}
		if holds, _ := foundxml.Holds(text); slices.Contains(holds, what) && uuid.UUID(dom.UUID).String() != id {
			return dom.Name, nil
		}
	}
	return "", err
}

func (h *host) readMachine(ctx context.Context) (capsxml.Machine, error) {
	text, err := query(ctx, h, func(rpc *golibvirt.Libvirt) (string, error) { return rpc.ConnectGetCapabilities() })
	if err != nil {
		return capsxml.Machine{}, err
	}
	return capsxml.ParseMachine(text)
}

// lacksHugePages reports whether too few huge pages of a size in KiB are free. Size "0" is any.
func (h *host) lacksHugePages(ctx context.Context, memoryMiB int64, size string) (bool, error) {
	machine, err := h.readMachine(ctx)
	for _, kib := range machine.HugePageKiB {
		if size != "0" && size != strconv.Itoa(int(kib)) {
			continue
		}
		counts, err := query(ctx, h, func(rpc *golibvirt.Libvirt) ([]uint64, error) {
			return rpc.NodeGetFreePages([]uint32{kib}, -1, 1, 0) // -1 sums up all NUMA nodes.
		})
		if err != nil || len(counts) == 0 || int64(counts[0])*int64(kib) >= memoryMiB<<10 {
			return false, err
		}
	}
	return err == nil, err
}
