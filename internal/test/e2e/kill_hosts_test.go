//go:build lab

package e2e

import (
	"cmp"
	"encoding/xml"
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/digitalocean/go-libvirt"
	"github.com/digitalocean/go-libvirt/socket/dialers"

	"github.com/novaplan/novaplan/internal/test/labtest"
	"github.com/novaplan/novaplan/internal/test/tooltest"
)

// hostPair is the part of a lab that one trial has to itself: two hosts, and a folder that they share.
type hostPair struct {
	hosts  [2]*directHost
	shared labtest.Dir
}

// directHost is a host with a connection of the test's own, which is much cheaper than a virsh for each call.
type directHost struct {
	labtest.Host
	*libvirt.Libvirt
}

// connectPair returns the n-th pair of a lab's hosts.
func connectPair(f *fleet, n int) *hostPair {
	name := fmt.Sprintf("pair%d", n)
	p := &hostPair{shared: labtest.Dir{
		Inside: path.Join(f.lab.Shared.Inside, name), Outside: filepath.Join(f.lab.Shared.Outside, name),
	}}
	f.must(os.Mkdir(p.shared.Outside, 0o755))
	for i, h := range f.lab.Hosts[2*n : 2*n+2] {
		p.hosts[i] = connectHost(f, h)
	}
	return p
}

func connectHost(f *fleet, h labtest.Host) *directHost {
	conn := libvirt.NewWithDialer(dialers.NewLocal(dialers.WithSocket(h.Socket)))
	f.must(conn.ConnectToURI(libvirt.QEMUSystem))
	f.t.Cleanup(func() { _ = conn.Disconnect() })
	return &directHost{h, conn}
}

// restartCrashed does what systemd does on a real host. libvirtd may crash if its client is killed while it opens a
// stream; see rpcconn.Conn.AwaitStreamOpen. Listing the pools waits for a worker that opens one on a volume.
func (k *trial) restartCrashed() (hasCrashed bool) {
	for _, h := range k.hosts {
		if _, _, err := h.ConnectListAllStoragePools(1, 0); err != nil {
			k.t.Logf("the libvirtd of %s has crashed, and is started again: %v", h.Name, err)
			k.lab.StartLibvirtd(h.Name)
			k.must(h.ConnectToURI(libvirt.QEMUSystem))
			hasCrashed = true
		}
	}
	return hasCrashed
}

func (f *fleet) must(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

// retry repeats try until it succeeds.
func (f *fleet) retry(every time.Duration, try func() error) {
	f.t.Helper()
	if err := tooltest.Retry(every, max(f.patience, patience), try); err != nil {
		f.t.Fatal(err)
	}
}

// wipe removes all domains, claims, pools and files.
func (p *hostPair) wipe() error {
	return errors.Join(p.hosts[0].wipe(), p.hosts[1].wipe(), emptyFolder(p.shared))
}

func emptyFolder(dir labtest.Dir) error {
	names, err := filepath.Glob(filepath.Join(dir.Outside, "*"))
	for _, name := range names {
		err = errors.Join(err, os.RemoveAll(name))
	}
	return err
}

func (h *directHost) wipe() error {
	var errs []error
	domains, _, err := h.ConnectListAllDomains(1, 0)
	for _, d := range domains { // Each may be off or transient. The list is read again below.
		_ = h.DomainDestroy(d)
		_ = h.DomainUndefineFlags(d, libvirt.DomainUndefineManagedSave|libvirt.DomainUndefineCheckpointsMetadata)
	}
	errs = append(errs, err)
	if domains, _, _ = h.ConnectListAllDomains(1, 0); len(domains) > 0 {
		errs = append(errs, fmt.Errorf("%s still has %s", h.Name, domains[0].Name))
	}
	secrets, _, err := h.ConnectListAllSecrets(1, 0)
	for _, s := range secrets {
		errs = append(errs, h.SecretUndefine(s))
	}
	errs = append(errs, err)
	pools, _, err := h.ConnectListAllStoragePools(1, 0)
	for _, pool := range pools {
		_ = h.StoragePoolDestroy(pool)
		_ = h.StoragePoolUndefine(pool)
	}
	return errors.Join(append(errs, err, emptyFolder(h.Local))...)
}

// hostFile is a file as a host names it. Shared files count as the first host's.
type hostFile struct{ host, path string }

func (p *hostPair) file(host, name string) hostFile {
	if path.Dir(name) == p.shared.Inside || !path.IsAbs(name) {
		return hostFile{p.hosts[0].Name, name}
	}
	return hostFile{strings.TrimPrefix(host, "host."), name}
}

// stored lists all that is in the pools.
func (k *trial) stored() (all []hostFile) {
	p := k.hostPair
	if k.ceph != nil {
		var images []struct{ Image, Snapshot string }
		out, _ := k.ceph.Try("rbd", "ls", "-l", "--format", "json", k.ceph.Pool) // It fails for images being deleted.
		decode(k.t, out, &images)
		for _, i := range images {
			if !strings.HasPrefix(i.Snapshot, "libvirt-") { // Those are the parents of clones.
				all = append(all, p.file("", strings.TrimSuffix(k.ceph.Path()+"/"+i.Image+"@"+i.Snapshot, "@")))
			}
		}
	}
	for i, dir := range []labtest.Dir{p.hosts[0].Local, p.hosts[1].Local, p.shared} {
		names, _ := filepath.Glob(filepath.Join(dir.Outside, "*")) // The pattern is well-formed.
		for _, name := range names {
			if strings.HasPrefix(filepath.Base(name), "novaplan-pool-") { // The marker belongs to the pool itself.
				continue
			}
			files, _ := filepath.Glob(filepath.Join(name, "np-backup-*")) // A subfolder of backups stands for its files.
			if len(files) == 0 {
				files = []string{name}
			}
			for _, file := range files {
				all = append(all, hostFile{p.hosts[i%2].Name, dir.Inside + strings.TrimPrefix(file, dir.Outside)})
			}
		}
	}
	return all
}

// guestDomain is a domain as it runs, or else as it is defined.
type guestDomain struct {
	on     *directHost
	handle libvirt.Domain
	state  libvirt.DomainState
	Disks  []guestDisk `xml:"devices>disk"`
}

type guestDisk struct {
	Serial   string    `xml:"serial"`
	ReadOnly *struct{} `xml:"readonly"`
	Source   struct {
		File string `xml:"file,attr"`
		Name string `xml:"name,attr"` // in Ceph
	} `xml:"source"`
	Alias struct {
		Name string `xml:"name,attr"`
	} `xml:"alias"`
}

func (d guestDisk) path() string { return cmp.Or(d.Source.File, "rbd:"+d.Source.Name) }

// guests returns the domains of both hosts, without the probes of migrations, which end by themselves.
func (p *hostPair) guests() (all []guestDomain, err error) {
	for _, h := range p.hosts {
		domains, _, err := h.ConnectListAllDomains(1, 0)
		if err != nil {
			return nil, err
		}
		for _, d := range domains {
			if strings.HasPrefix(d.Name, "np-probe-") {
				continue
			}
			state, _, stateErr := h.DomainGetState(d, 0)
			text, err := h.DomainGetXMLDesc(d, 0)
			g := guestDomain{on: h, handle: d, state: libvirt.DomainState(state)}
			if err := errors.Join(stateErr, err, xml.Unmarshal([]byte(text), &g)); err != nil {
				return nil, err
			}
			all = append(all, g)
		}
	}
	return all, nil
}

func (g guestDomain) isActive() bool { return g.state != libvirt.DomainShutoff }

// writable returns the disks that the guest can write to.
func (g guestDomain) writable() []guestDisk {
	return slices.DeleteFunc(slices.Clone(g.Disks), func(d guestDisk) bool { return d.ReadOnly != nil })
}

// isMigrating reports whether a migration is under way. It goes on without the process that began it.
func (g guestDomain) isMigrating() bool {
	_, stats, _ := g.on.DomainGetJobStats(g.handle, 0)
	return slices.ContainsFunc(stats, func(p libvirt.TypedParam) bool {
		return p.Field == libvirt.DomainJobOperationStr &&
			(p.Value.I == int32(libvirt.DomainJobOperationStrMigrationIn) ||
				p.Value.I == int32(libvirt.DomainJobOperationStrMigrationOut))
	})
}

// fill has QEMU fill a block of a disk and flush it, as the guest would.
func (g guestDomain) fill(d guestDisk, block int, pattern byte) error {
	const humanMonitor = 1
	write := fmt.Sprintf("write -P %d %d %d", pattern, block*blockBytes, blockBytes)
	for _, command := range []string{write, "flush"} {
		answer, err := g.on.QEMUDomainMonitorCommand(g.handle,
			fmt.Sprintf("qemu-io -d /machine/peripheral/%s/virtio-backend %q", d.Alias.Name, command), humanMonitor)
		if err != nil || answer != "" {
			return errors.Join(err, fmt.Errorf("%s on %s: %q", command, d.Serial, answer))
		}
	}
	return nil
}
