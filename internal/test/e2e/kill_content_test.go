//go:build lab

package e2e

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/cluster/api/wire"
)

// blockBytes is the unit in which trials write.
const blockBytes = 64 << 10

// content describes all bytes of a disk. It has "BLOCK=BYTE " for each block that isn't zero, in their order.
type content string

const (
	blank     content = ""
	fromImage content = "0=255 " // the image, and the backing file of the adopted guest
	noDisk    content = "(no such disk)"
)

func describe(data []byte) (c content) {
	block := 0
	for b := range slices.Chunk(data, blockBytes) {
		if bytes.Count(b, b[:1]) != len(b) {
			c += content(fmt.Sprintf("%d=mixed ", block))
		} else if b[0] != 0 {
			c = c.with(block, b[0])
		}
		block++
	}
	return c
}

func (c content) with(block int, pattern byte) content {
	return c + content(fmt.Sprintf("%d=%d ", block, pattern))
}

// read returns the contents of files, through their backing chains.
func (k *trial) read(files ...hostFile) map[hostFile]content {
	k.t.Helper()
	const script = `for file; do qemu-img convert -U -O raw "$file" "$0/${file##*/}" || exit; done`
	all := map[hostFile]content{}
	for _, h := range k.hosts {
		var paths []string
		for _, f := range files {
			if image, inCeph := strings.CutPrefix(f.path, "rbd:"); inCeph && f.host == h.Name {
				all[f] = describe([]byte(k.ceph.Run("rbd", "export", image, "-")))
			} else if f.host == h.Name {
				paths = append(paths, f.path)
			}
		}
		if len(paths) == 0 {
			continue
		}
		scratch, err := os.MkdirTemp(k.lab.Shared.Outside, "read")
		k.must(err)
		inside := path.Join(k.lab.Shared.Inside, filepath.Base(scratch))
		k.lab.Exec(h.Name, append([]string{"sh", "-c", script, inside}, paths...)...)
		for _, p := range paths {
			data, err := os.ReadFile(filepath.Join(scratch, path.Base(p)))
			k.must(err)
			all[hostFile{h.Name, p}] = describe(data)
		}
		k.must(os.RemoveAll(scratch))
	}
	return all
}

// disksIn returns the files of a domain's writable disks by their serial numbers: "root", "data" and so on.
func (k *trial) disksIn(g guestDomain) map[string]hostFile {
	all := map[string]hostFile{}
	for _, d := range g.writable() {
		all[d.Serial] = k.file(g.on.Name, d.path())
	}
	return all
}

// approve notes that a disk may get another content, or go. What it has by then must be kept in the trash.
func (k *trial) approve(disk string, one ...content) { k.approved[disk] = one }

// observe compares a disk with what was last written to it. Any other content must have been approved.
func (k *trial) observe(disk string, now content) {
	k.t.Helper()
	newest, had := k.newest[disk]
	switch {
	case had && now == newest, !had && now == noDisk:
		return
	case !slices.Contains(k.approved[disk], now):
		k.t.Fatalf("disk %s holds %q; last written was %q, and approved %q", disk, now, newest, k.approved[disk])
	case had:
		k.replaced = append(k.replaced, newest)
	}
	delete(k.approved, disk)
	k.replaced = slices.DeleteFunc(k.replaced, func(c content) bool { return c == now }) // It is out of the trash.
	k.newest[disk] = now
	if now == noDisk {
		delete(k.newest, disk)
	}
}

// startByHand returns the running guest, which it starts if need be, or nil if there is no domain.
func (k *trial) startByHand() (running *guestDomain) {
	k.t.Helper()
	k.retry(20*time.Millisecond, func() error {
		all, err := k.guests()
		all = slices.DeleteFunc(all, func(g guestDomain) bool { return g.on == k.fenced })
		if err != nil || len(all) == 0 {
			return err
		}
		if k.user == startsNewDomain {
			slices.Reverse(all)
		}
		g := all[max(0, slices.IndexFunc(all, guestDomain.isActive))]
		switch {
		case !g.isActive():
			return errors.Join(g.on.DomainCreate(g.handle), errors.New("the guest was off"))
		case g.state != libvirt.DomainRunning || g.isMigrating():
			return fmt.Errorf("the guest on %s is migrating, or in state %d", g.on.Name, g.state)
		}
		running = &g
		return nil
	})
	return running
}

// work lets the guest read its disks, and write a new block to each. A call of the killed process may still stop it.
func (k *trial) work() {
	k.t.Helper()
	k.block++
	k.retry(20*time.Millisecond, func() error {
		g := k.startByHand()
		if g == nil {
			return nil
		}
		files := k.disksIn(*g)
		contents := k.read(slices.Collect(maps.Values(files))...)
		for _, d := range g.writable() {
			pattern := byte(16*k.block + slices.Index([]string{"root", "data", "extra", "rescue"}, d.Serial))
			added := blank.with(k.block, pattern) // An earlier try may have written it.
			before := content(strings.TrimSuffix(string(contents[files[d.Serial]]), string(added)))
			if k.newest[d.Serial] != before+added {
				k.observe(d.Serial, before)
			}
			if err := g.fill(d, k.block, pattern); err != nil {
				return err
			}
			k.newest[d.Serial] = before + added
		}
		return nil
	})
}

// powerOff cuts the power of whatever runs.
func (k *trial) powerOff() {
	k.t.Helper()
	k.retry(20*time.Millisecond, func() error {
		all, err := k.guests()
		for _, g := range all {
			if g.isActive() {
				err = errors.Join(err, g.on.DomainDestroy(g.handle))
			}
		}
		return err
	})
}

// compare requires that each disk holds its newest content, or exactly an approved one while the trash has the newest.
func (k *trial) compare() *wire.Status {
	k.t.Helper()
	status, files := k.status(), map[string]hostFile{}
	for _, v := range status.Volumes {
		files[v.Serial] = k.file(v.Host, v.Path)
	}
	guests, err := k.guests()
	if k.must(err); len(guests) > 1 || len(status.Pending) > 0 {
		k.t.Fatalf("there are %d domains, and open operations %+v", len(guests), status.Pending)
	}
	for _, g := range guests {
		for disk, file := range k.disksIn(g) {
			if recorded, ok := files[disk]; ok && recorded != file {
				k.t.Errorf("the guest uses %v, but its volume is recorded as %v", file, recorded)
			}
			files[disk] = file
		}
	}
	trash := k.trashFiles(status)
	contents := k.read(slices.AppendSeq(slices.Clone(trash), maps.Values(files))...)
	for disk, file := range files {
		k.observe(disk, contents[file])
	}
	for disk := range k.newest {
		if _, ok := files[disk]; !ok {
			k.observe(disk, noDisk)
		}
	}
	for _, c := range k.replaced {
		if !slices.ContainsFunc(trash, func(f hostFile) bool { return contents[f] == c }) {
			k.t.Errorf("%q is neither in a disk nor in the trash: %q", c, contents)
		}
	}
	return status
}

// requireReplaced fails the test if a disk still lacks the content that was approved for it.
func (k *trial) requireReplaced() {
	k.t.Helper()
	for disk, one := range k.approved {
		if newest, ok := k.newest[disk]; ok && !slices.Contains(one, newest) || !ok && !slices.Contains(one, noDisk) {
			k.t.Errorf("the operation is done, but disk %s holds %q instead of %q", disk, newest, one)
		}
	}
}

func (k *trial) trashFiles(status *wire.Status) (all []hostFile) {
	for _, entry := range status.Trash {
		for _, name := range entry.Disks {
			// A round records the names of its temporary files before it makes them.
			if f := k.file(entry.Host, name); !strings.Contains(name, "-scratch-") || slices.Contains(k.stored(), f) {
				all = append(all, f)
			}
		}
	}
	return all
}

// account requires that the pools hold the files that the domain and the record name, the cache, and nothing else.
func (k *trial) account(status *wire.Status) {
	k.t.Helper()
	known, files := k.trashFiles(status), k.stored()
	var labelled []hostFile
	for _, v := range status.Volumes {
		labelled = append(labelled, k.file(v.Host, v.Path))
	}
	for _, s := range status.Snapshots {
		labelled = append(labelled, k.file(s.Host, s.Path))
	}
	guests, err := k.guests()
	k.must(err)
	for _, g := range guests {
		for _, d := range g.Disks {
			known = append(known, k.file(g.on.Name, d.path()))
		}
	}
	known = slices.Concat(known, labelled, k.strangers)
	for _, f := range known {
		if !slices.Contains(files, f) {
			k.t.Errorf("%v is gone", f)
		}
	}
	bases := map[string]int{} // The status doesn't name the files of a replica, which has one for each disk.
	for _, in := range status.Instances {
		if in.Replica != nil && len(guests) > 0 {
			bases[in.Replica.HostName] = len(guests[0].writable())
		}
	}
	for _, f := range files {
		name := path.Base(f.path)
		stem, _, _ := strings.Cut(f.path, ".")
		switch {
		case slices.Contains(known, f):
		case strings.HasSuffix(name, ".label") && slices.ContainsFunc(labelled, func(l hostFile) bool {
			isItsRBDSnapshot := strings.HasSuffix(l.path, "@"+path.Base(stem))
			return l.host == f.host && (strings.HasPrefix(l.path, stem+".") || isItsRBDSnapshot)
		}):
		case path.Ext(name) == ".seal" && slices.Contains(known, hostFile{f.host, stem + ".qcow2"}):
		case strings.HasPrefix(name, "np-image-") && slices.ContainsFunc(files, func(marker hostFile) bool {
			return marker.host == f.host && strings.HasPrefix(marker.path, stem+".") && path.Ext(marker.path) == ".ok"
		}):
		case slices.ContainsFunc(status.Backups, func(b wire.Backup) bool {
			return strings.HasPrefix(name, "np-backup-"+b.ID+".")
		}):
		case bases[f.host] > 0 && path.Ext(name) == ".qcow2":
			bases[f.host]--
		default:
			k.t.Errorf("nothing accounts for %v", f)
		}
	}
}
