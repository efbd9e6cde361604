//go:build lab

package libvirt_test

import (
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"path"
	"strings"
	"sync"
	"testing"

	"github.com/google/uuid"

	"github.com/novaplan/novaplan/internal/test/labtest"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// sparseBytes is the size of a sparseGuest's disks. Tables for their holes would take 64 MiB.
const sparseBytes = 512 << 30

// sparseGuest has an overlay on an image, a qcow2 disk and a raw one, each with up to 12 MiB of data.
type sparseGuest struct {
	*testing.T
	lab  *labtest.Lab
	host hypervisor.Host
	def  hypervisor.Definition
}

func newSparseGuest(t *testing.T, lab *labtest.Lab) *sparseGuest {
	g := &sparseGuest{T: t, lab: lab, host: openHost(t, "kvm1", lab.Hosts[0].URI)}
	g.def = smallDefinition(t, g.host)
	image := g.create(hypervisor.VolumeSpec{Format: "qcow2", Bytes: 64 << 20})
	lab.Exec("kvm1", "qemu-io", "-c", "write -P 1 0 6M", "-c", "write -c -P 2 63M 1M", image)
	overlay := hypervisor.VolumeSpec{Format: "qcow2", Bytes: sparseBytes, BackingPath: image, BackingFormat: "qcow2"}
	raw := hypervisor.VolumeSpec{Format: "raw", Bytes: sparseBytes}
	g.def.Disks = []hypervisor.Disk{
		{Path: g.create(overlay), Format: "qcow2", Role: hypervisor.DiskRoot},
		{Path: g.empty(), Format: "qcow2", Role: hypervisor.DiskEphemeral},
		{Path: g.create(raw), Format: "raw", Role: hypervisor.DiskSwap},
	}
	must(t, g.host.DefineDomain(t.Context(), g.def))
	must(t, g.host.StartDomain(t.Context(), g.def.UUID))
	g.write("write -P 3 1M 100k", "write -z -u 2M 1M", "write -P 4 300G 4M", "write -P 5 500G 1M")
	return g
}

func (g *sparseGuest) create(spec hypervisor.VolumeSpec) string {
	pool := hypervisor.Pool{Path: g.lab.Hosts[0].Local.Inside}
	must(g.T, errorOf(g.host.EnsurePool(g.Context(), pool)))
	v, err := createTemporary(g.T, g.host, pool, spec)
	must(g.T, err)
	return v.Path
}

func (g *sparseGuest) empty() string {
	return g.create(hypervisor.VolumeSpec{Format: "qcow2", Bytes: sparseBytes})
}

func (g *sparseGuest) write(commands ...string) {
	var script []string
	for _, command := range append(commands, "flush") {
		for n := range g.def.Disks {
			script = append(script, fmt.Sprintf("qemu-monitor-command %s --hmp "+
				`'qemu-io -d /machine/peripheral/virtio-disk%d/virtio-backend "%s"'`, g.def.Name, n, command))
		}
	}
	g.lab.Virsh("kvm1", strings.Join(script, ";"))
}

// copies returns the request for copies of the first n disks, and what each must hold if it is taken now.
func (g *sparseGuest) copies(n int) (copies []hypervisor.DiskCopy, models []string) {
	for _, d := range g.def.Disks[:n] {
		model := g.empty()
		g.lab.Exec("kvm1", "qemu-img", "convert", "-U", "-f", d.Format, "-O", "qcow2", d.Path, model)
		copies, models = append(copies, hypervisor.DiskCopy{Path: d.Path, To: g.empty()}), append(models, model)
	}
	return copies, models
}

// check fails unless each copy is like its model, and little longer than its data.
func (g *sparseGuest) check(what string, copies []hypervisor.DiskCopy, models []string) {
	g.Helper()
	for n, c := range copies {
		g.lab.Exec("kvm1", "sh", "-c", `qemu-img compare $0 $1 && qemu-img check $1`, models[n], c.To)
		info, err := os.Stat(path.Join(g.lab.Hosts[0].Local.Outside, path.Base(c.To)))
		if must(g.T, err); info.Size() > 14<<20 {
			g.Errorf("%s of disk %d has %d bytes", what, n, info.Size())
		}
	}
}

// TestCopiesSkipHoles makes each kind of whole copy of large disks, while their guest runs and while it is off.
func TestCopiesSkipHoles(t *testing.T) {
	tier.Of(t, tier.All)
	copyInEachWay(t, shared.Get(t))
}

// TestCopiesSkipHolesOnDebian13 shows that a later QEMU heeds the requests to cache data too.
func TestCopiesSkipHolesOnDebian13(t *testing.T) {
	tier.Of(t, tier.All)
	copyInEachWay(t, labtest.Up(t, 1, labtest.Traits("kvm1", "release=trixie,"+shipped)))
}

func copyInEachWay(t *testing.T, lab *labtest.Lab) {
	g, ctx := newSparseGuest(t, lab), t.Context()
	g.write("write -P 0 510G 4k") // The last data is zeros, which a copy needn't store.
	for _, state := range []string{"running", "stopped"} {
		if state == "stopped" {
			must(t, g.host.DestroyDomain(ctx, g.def.UUID))
		}
		copies, models := g.copies(3)
		must(t, errorOf(g.host.SnapshotDisks(ctx, hypervisor.OfDomain(g.def.UUID), copies, nil)))
		g.check("a "+state+" snapshot", copies, models)

		copies, _ = g.copies(1)
		must(t, errorOf(g.host.CopyDisk(ctx, g.def.UUID, copies[0].Path, copies[0].To, 0, nil)))
		g.check("a "+state+" copy", copies, models)

		copies, _ = g.copies(2)
		owner, mark := hypervisor.OfDomain(g.def.UUID), hypervisor.MarkPrefix+rand.Text()
		must(t, errorOf(g.host.BackUpDisks(ctx, owner, copies, mark, nil)))
		g.check("a "+state+" backup", copies, models)
		changes, err := g.host.MeasureChanges(ctx, owner, []hypervisor.DiskCopy{{Path: copies[0].Path, Since: mark}})
		if bytes, has := changes[copies[0].Path]; !has || bytes != 0 {
			t.Errorf("the changes since the copy are %v: %v", changes, err)
		}
	}
	copies, models := g.copies(3)
	for n, c := range copies {
		must(t, g.host.CopyVolume(ctx, uuid.NewString(), hypervisor.VolumeCopy{
			From: hypervisor.Content{Path: c.Path, Format: g.def.Disks[n].Format},
			To:   hypervisor.Content{Path: c.To, Format: "qcow2"}, Bytes: sparseBytes,
		}, nil))
	}
	g.check("a conversion", copies, models)
}

// TestCopiesThatSkipHolesKeepTheirInstant has the guest write and discard all over its disks during slow backups.
func TestCopiesThatSkipHolesKeepTheirInstant(t *testing.T) {
	tier.Of(t, tier.All)
	g, mark := newSparseGuest(t, shared.Get(t)), ""
	backUp := func(ctx context.Context, copies []hypervisor.DiskCopy, meanwhile func()) error {
		copies[0].BytesPerSecond, mark = 8<<20, hypervisor.MarkPrefix+rand.Text()
		once := sync.OnceFunc(meanwhile)
		return errorOf(g.host.BackUpDisks(ctx, hypervisor.OfDomain(g.def.UUID), copies, mark,
			func(hypervisor.JobProgress) { once() }))
	}
	copies, models := g.copies(3)
	must(t, backUp(t.Context(), copies, func() {
		g.write("write -P 6 5M 64k", "write -z -u 300G 1M", "discard 500G 1M", "write -P 6 400G 1M")
	}))
	g.check("a backup", copies, models)

	// Beside an increment, the overlay is copied by a job, and its image is cached afterwards.
	copies, models = g.copies(2)
	copies[1].Since = mark
	must(t, backUp(t.Context(), copies, func() { g.write("write -P 7 4M 2M", "write -P 7 63M 4k", "discard 400G 1M") }))
	g.check("a backup beside an increment", copies[:1], models)

	copies, _ = g.copies(3)
	err := backUp(t.Context(), copies, func() { g.lab.Virsh("kvm1", "domjobabort", g.def.Name) })
	wantError(t, "a backup that somebody aborts", err, hypervisor.ErrAborted)

	ctx, cancel := context.WithCancel(t.Context())
	copies, _ = g.copies(3)
	wantError(t, "an abandoned backup", backUp(ctx, copies, cancel), context.Canceled)
	must(t, g.host.EndCopy(t.Context(), g.def.UUID))
	eventually(t, "QEMU closes the copies", func() bool {
		nodes := g.lab.Virsh("kvm1", "qemu-monitor-command", g.def.Name, `{"execute":"query-named-block-nodes"}`)
		return !strings.Contains(nodes, copies[0].To)
	})
}

// TestCopiesWithoutTunnels: a host that starts no connector still makes its copies, with their holes noted as zeros.
func TestCopiesWithoutTunnels(t *testing.T) {
	tier.Of(t, tier.All)
	w := newWay(t, shared.Get(t), "kvm1", "kvm2")
	req, from, unused := w.prepareSend()
	defer w.shell(`rm $0 $0.copy $1`, from, unused)
	w.shell(`qemu-img resize $0 8G; qemu-img create -f qcow2 $0.copy 8G`, from)
	h, _ := w.openMetered("connect\" path")
	inside := req.FromPool.Path + "/" + req.From
	must(t, h.CopyVolume(t.Context(), uuid.NewString(), hypervisor.VolumeCopy{
		From: hypervisor.Content{Path: inside, Format: "qcow2"},
		To:   hypervisor.Content{Path: inside + ".copy", Format: "qcow2"}, Bytes: 8 << 30,
	}, nil))
	w.shell(`qemu-img compare $0 $0.copy`, from)
}
