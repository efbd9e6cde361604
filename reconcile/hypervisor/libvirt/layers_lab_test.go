//go:build lab

package libvirt_test

import (
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/novaplan/novaplan/internal/test/labtest"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt"
)

const replicatedBytes = 16 << 30

// layerHost is a host of a replicatedGuest, and the disk or replica that it has.
type layerHost struct {
	hypervisor.Host
	lab  labtest.Host
	base string
}

// replicatedGuest is a guest with a replica. model is a file outside the hosts that gets the same writes.
type replicatedGuest struct {
	*testing.T
	lab         *labtest.Lab
	here, there *layerHost
	def         hypervisor.Definition
	disk, mark  string
	model       string
	isConfined  bool // its hosts seem to have AppArmor
}

// TestLayersByContent takes a disk through rounds, undone moves, and a move in each direction.
func TestLayersByContent(t *testing.T) {
	tier.Of(t, tier.All)
	for _, name := range []string{"bookworm", "trixie", "bookworm confined", "trixie confined"} {
		t.Run(name, func(t *testing.T) {
			release, isConfined := strings.CutSuffix(name, " confined")
			traits := []string{"user=libvirt-qemu"}
			if release != "bookworm" {
				traits = append(traits, "release="+release)
			}
			lab := labtest.Up(t, 2, labtest.Traits("kvm1", traits...), labtest.Traits("kvm2", traits...))
			g := newReplicatedGuest(t, lab)
			if isConfined {
				g.confine()
			}
			g.write("write -P 2 1M 5M", "write -P 2 12G 1M")
			g.round(false)
			g.write("write -P 3 5M 100k", "write -z -u 1M 1M", "write -P 0 7M 64k", "discard 8M 1M", "write -z 12G 4k")
			g.round(true)
			g.undoMove()
			g.undoFailedMigration()
			for i := range int64(2) {
				g.move(16<<20 + i<<23)
				g.write(fmt.Sprintf("write -z -u %dM 1M", 12+i), "write -P 9 8G 4k")
				g.round(true)
			}
			g.crashOnLayer()
		})
	}
}

func newReplicatedGuest(t *testing.T, lab *labtest.Lab) *replicatedGuest {
	g := &replicatedGuest{T: t, lab: lab, model: filepath.Join(t.TempDir(), "model.qcow2")}
	g.here = &layerHost{Host: openHost(t, "kvm1", lab.Hosts[0].URI), lab: lab.Hosts[0]}
	g.there = &layerHost{Host: openHost(t, "kvm2", lab.Hosts[1].URI), lab: lab.Hosts[1]}
	image := g.create(g.here, "")
	g.run("qemu-img", "create", "-f", "qcow2", g.model, fmt.Sprint(replicatedBytes))
	for _, file := range []string{g.model, g.here.outside(image)} {
		g.run("qemu-io", "-c", "write -P 1 0 48M", file)
	}
	g.here.base, g.there.base = g.create(g.here, image), g.create(g.there, "")
	g.def, g.disk = smallDefinition(t, g.here), g.here.base
	g.def.Disks = []hypervisor.Disk{{Path: g.disk, Format: "qcow2", Role: hypervisor.DiskRoot}}
	must(t, g.here.DefineDomain(t.Context(), g.def))
	must(t, g.here.StartDomain(t.Context(), g.def.UUID))
	return g
}

// confine makes the hosts report AppArmor. The lab can't enforce it.
func (g *replicatedGuest) confine() {
	g.isConfined = true
	for _, h := range []*layerHost{g.here, g.there} {
		opened, err := libvirt.New(libvirt.Options{Dial: dialAsAppArmorHost}).
			Open(g.Context(), hypervisor.Target{Name: h.lab.Name, URI: h.lab.URI})
		must(g.T, err)
		plain := h.Host
		g.Cleanup(func() {
			h.Host = plain // for the cleanups that follow
			opened.Close()
		})
		if info, err := opened.HostInfo(g.Context()); err != nil || info.CanCommit() {
			g.Fatalf("%s can commit: %v", h.lab.Name, err)
		}
		h.Host = opened
	}
}

func (h *layerHost) outside(file string) string {
	return filepath.Join(h.lab.Local.Outside, path.Base(file))
}

func (h *layerHost) pool() hypervisor.Pool { return hypervisor.Pool{Path: h.lab.Local.Inside} }

func (g *replicatedGuest) run(command ...string) {
	g.Helper()
	if out, err := exec.Command(command[0], command[1:]...).CombinedOutput(); err != nil {
		g.Fatalf("%v: %v: %s", command, err, out)
	}
}

func (g *replicatedGuest) create(on *layerHost, backing string) string {
	_, err := on.EnsurePool(g.Context(), on.pool())
	must(g.T, err)
	v, err := createTemporary(g.T, on, on.pool(), hypervisor.VolumeSpec{
		Format: "qcow2", Bytes: replicatedBytes, BackingPath: backing, BackingFormat: "qcow2",
	})
	must(g.T, err)
	return v.Path
}

func (g *replicatedGuest) write(commands ...string) {
	var script []string
	model := []string{"qemu-io", "-d", "unmap", g.model}
	for _, command := range append(commands, "flush") {
		model = append(model, "-c", command)
		script = append(script, fmt.Sprintf("qemu-monitor-command %s --hmp "+
			`'qemu-io -d /machine/peripheral/virtio-disk0/virtio-backend "%s"'`, g.def.Name, command))
	}
	g.lab.Virsh(g.here.lab.Name, strings.Join(script, ";"))
	g.run(model...)
}

// compare fails unless a host's file, with the backing files that it has there, is like the model.
func (g *replicatedGuest) compare(on *layerHost, file string) {
	g.Helper()
	g.lab.Exec(on.lab.Name, "qemu-img", "compare", "-U", g.model, file)
}

// round brings the replica up to date, and compares both with the model.
func (g *replicatedGuest) round(incremental bool) {
	g.Helper()
	copied, sent, mark := g.create(g.here, ""), g.create(g.there, ""), hypervisor.MarkPrefix+rand.Text()
	disks := []hypervisor.DiskCopy{{Path: g.disk, To: copied, Since: g.mark}}
	done, err := g.here.BackUpDisks(g.Context(), hypervisor.OfDomain(g.def.UUID), disks, mark, nil)
	if err != nil || done.Incremental[0] != incremental {
		g.Fatalf("the copy is incremental: %v, %v", done.Incremental, err)
	}
	if g.mark != "" {
		must(g.T, g.here.DropMarks(g.Context(), hypervisor.OfDomain(g.def.UUID), []string{g.mark}))
	}
	g.mark = mark
	if !incremental {
		g.there.base = g.create(g.there, "")
	} else if info, err := os.Stat(g.here.outside(copied)); err != nil || info.Size() > 8<<20 {
		g.Errorf("the changes are too large: %+v, %v", info, err)
	}
	g.run("cp", g.here.outside(copied), g.there.outside(sent))
	before, err := os.Stat(g.there.outside(sent))
	must(g.T, err)
	must(g.T, g.there.MergeLayer(g.Context(), g.def.UUID, hypervisor.Layer{Base: g.there.base, Top: sent}, nil))
	if after, err := os.Stat(g.there.outside(sent)); err != nil || !after.ModTime().Equal(before.ModTime()) {
		g.Errorf("the merge has written to its layer: %v", err)
	}
	g.compare(g.here, g.disk)
	g.compare(g.there, g.there.base)
}

func (g *replicatedGuest) addLayer() hypervisor.Layer {
	l := hypervisor.Layer{Base: g.here.base, Top: g.create(g.here, g.here.base)}
	must(g.T, g.here.AddLayers(g.Context(), g.def.UUID, []hypervisor.Layer{l}))
	g.disk = l.Top
	return l
}

func (g *replicatedGuest) commit(l hypervisor.Layer) {
	g.Helper()
	must(g.T, g.here.CommitLayer(g.Context(), g.def.UUID, l, nil))
	must(g.T, g.here.DeleteVolume(g.Context(), g.here.pool(), path.Base(l.Top)))
	g.disk = l.Base
}

// undoMove ends a commit half-way, and repeats it. The mark must have the writes of all stages.
func (g *replicatedGuest) undoMove() {
	g.write("write -P 4 20M 64k")
	l := g.addLayer()
	changes, err := g.here.MeasureChanges(g.Context(), hypervisor.OfDomain(g.def.UUID),
		[]hypervisor.DiskCopy{{Path: l.Top, Since: g.mark}})
	if changes[l.Top] != 64<<10 {
		g.Errorf("the changes below the layer count as %v: %v", changes, err)
	}
	g.write("write -P 4 21M 3M", "write -z -u 2M 1M")
	g.lab.Virsh(g.here.lab.Name, "blockcommit", g.def.Name, "vda", "--active", "--shallow", "--bytes", "--bandwidth", "1")
	must(g.T, g.here.EndCopy(g.Context(), g.def.UUID))
	if text := g.lab.Virsh(g.here.lab.Name, "dumpxml", g.def.Name); strings.Contains(text, "<mirror") {
		g.Fatalf("the commit goes on:\n%s", text)
	}
	g.write("write -P 5 22M 4k")
	g.compare(g.here, l.Top)
	g.commit(l)
	g.write("write -P 5 25M 4k")
	g.round(true)
}

// undoFailedMigration commits a layer whose marks a migration has dropped. One from before the layer is still in the
// base, and sees the commit. One that only the layer had is lost.
func (g *replicatedGuest) undoFailedMigration() {
	for _, inBase := range []bool{true, false} {
		l := g.addLayer()
		g.write("write -P 6 26M 64k")
		if !inBase {
			g.round(true)
		}
		g.write("write -P 7 26M 4k", "write -z -u 27M 64k")
		if g.migrate(l, hypervisor.Layer{Top: g.there.base + ".missing"}) == nil {
			g.Fatal("it has migrated into a missing file")
		}
		g.write("write -P 6 28M 4k")
		g.commit(l)
		g.round(inBase && !g.isConfined)
	}
}

func (g *replicatedGuest) migrate(from, to hypervisor.Layer) error {
	ctx, cancel := context.WithTimeout(g.Context(), 3*time.Minute)
	defer cancel()
	return g.here.Migrate(ctx, g.def.UUID, hypervisor.MigrateRequest{
		Dest: hypervisor.Target{Name: g.there.lab.Name, URI: g.there.lab.URI}, Stamp: g.def.Stamp, MaxDowntimeMs: 300,
		CopyDisks: []string{from.Top}, Renames: []hypervisor.DiskRename{{From: from.Top, To: to.Top}},
	}, nil)
}

// move moves the guest onto its replica, and writes from an offset on between all steps.
func (g *replicatedGuest) move(offset int64) {
	scribble := func() {
		offset += 1 << 20
		g.write(fmt.Sprintf("write -P %d %d 100k", offset>>20, offset), fmt.Sprintf("write -z -u %d 128k", offset+1<<19))
	}
	scribble()
	from := g.addLayer()
	scribble()
	g.round(true)
	scribble()
	to := hypervisor.Layer{Base: g.there.base, Top: g.create(g.there, g.there.base)}
	g.mark = hypervisor.MarkPrefix + rand.Text()
	must(g.T, g.there.MarkFile(g.Context(), g.def.UUID, to.Top, g.mark))
	must(g.T, g.migrate(from, to))
	g.here, g.there = g.there, g.here
	scribble()
	if info, err := os.Stat(g.here.outside(to.Top)); err != nil || info.Size() > 4<<20 {
		g.Errorf("more than the layer has arrived: %+v, %v", info, err)
	}
	texts := g.lab.Virsh(g.here.lab.Name, "dumpxml "+g.def.Name+"; dumpxml --inactive "+g.def.Name)
	if strings.Contains(texts, from.Base) || !strings.Contains(texts, to.Base) {
		g.Fatalf("the destination has another chain:\n%s", texts)
	}
	g.commit(to)
	must(g.T, g.there.MergeLayer(g.Context(), g.def.UUID, from, nil))
}

// crashOnLayer cuts the power while the guest has a layer. Its spoilt bitmaps must not keep a base from growing.
func (g *replicatedGuest) crashOnLayer() {
	crash := func() {
		g.lab.KillHost(g.here.lab.Name)
		g.lab.StartLibvirtd(g.here.lab.Name)
		eventually(g.T, "reach the host", func() bool {
			_, err := g.here.GetDomain(g.Context(), g.def.UUID)
			return err == nil
		})
	}
	l := g.addLayer()
	g.write("write -P 8 40M 1M", "write -z -u 42M 1M")
	crash()
	g.commit(l)
	must(g.T, g.here.StartDomain(g.Context(), g.def.UUID))
	g.round(!g.isConfined) // The mark in the base was stored when that became a backing file, and has seen the commit.
	crash()
	top := g.create(g.here, "")
	for _, file := range []string{g.model, g.here.outside(top)} {
		g.run("qemu-img", "resize", file, "+1G")
		g.run("qemu-io", "-c", "write -P 9 16G 64k", "-c", "write -z 44M 64k", file)
	}
	must(g.T, g.here.MergeLayer(g.Context(), g.def.UUID, hypervisor.Layer{Base: g.disk, Top: top}, nil))
	g.compare(g.here, g.disk)
	if info := g.lab.Exec(g.here.lab.Name, "qemu-img", "info", g.disk); strings.Contains(info, hypervisor.MarkPrefix) {
		g.Errorf("the base has kept marks:\n%s", info)
	}
}

// TestMergeIntoOddOverlays merges into overlays that can't be written without their image.
func TestMergeIntoOddOverlays(t *testing.T) {
	tier.Of(t, tier.All)
	g := newReplicatedGuest(t, shared.Get(t))
	image := path.Join(g.here.pool().Path, "np-"+rand.Text())
	g.run("cp", g.model, g.here.outside(image))
	changes := []string{"qemu-io", "-c", "write -P 2 1M 64k", "-c", "write -z 5M 64k"}
	g.run(append(changes, g.model)...)
	for _, options := range []string{"cluster_size=2M", "compat=0.10", "cluster_size=16k"} {
		l := hypervisor.Layer{Base: g.create(g.here, ""), Top: g.create(g.here, "")}
		g.lab.Exec("kvm1", "qemu-img", "create", "-f", "qcow2", "-o", options, "-b", image, "-F", "qcow2", l.Base)
		g.run(append(changes, g.here.outside(l.Top))...)
		must(t, g.here.MergeLayer(t.Context(), g.def.UUID, l, nil))
		g.compare(g.here, l.Base)
	}
}

// TestRewriteBreaksOff ends the rewriting of a base in its pull. One guest is stopped in the mirror too. The jobs begin
// by hand, so that they crawl. A base into which no mirror can write zeros gets no layer.
func TestRewriteBreaksOff(t *testing.T) {
	tier.Of(t, tier.All)
	for options, stops := range map[string]bool{"compat=0.10": false, "cluster_size=16k": false, "compat=1.1": true} {
		t.Run(options, func(t *testing.T) { breakOffRewrite(t, options, stops) })
	}
}

func breakOffRewrite(t *testing.T, options string, stops bool) {
	g := newReplicatedGuest(t, shared.Get(t))
	g.confine()
	must(t, g.here.DestroyDomain(t.Context(), g.def.UUID))
	image := g.create(g.here, "")
	g.run("cp", g.model, g.here.outside(image))
	g.lab.Exec("kvm1", "qemu-img", "create", "-f", "qcow2", "-o", options, "-b", image, "-F", "qcow2", g.disk)
	must(t, g.here.StartDomain(t.Context(), g.def.UUID))
	g.write("write -P 2 1M 30M", "write -z 40M 2M")
	if options == "compat=0.10" {
		layers := []hypervisor.Layer{{Base: g.disk, Top: g.create(g.here, g.disk)}}
		wantError(t, "add a layer", g.here.AddLayers(t.Context(), g.def.UUID, layers), hypervisor.ErrUnsupported)
		return
	}
	top, err := g.here.CreateVolume(t.Context(), g.here.pool(), hypervisor.VolumeSpec{
		Name: "np-" + g.def.UUID + "-top0-g2-a.qcow2", Format: "qcow2", Bytes: replicatedBytes,
		BackingPath: g.disk, BackingFormat: "qcow2",
	})
	must(t, err)
	l := hypervisor.Layer{Base: g.disk, Top: top.Path}
	must(t, g.here.AddLayers(t.Context(), g.def.UUID, []hypervisor.Layer{l}))
	g.lab.Virsh("kvm1", "blockpull", g.def.Name, "vda", "--bytes", "--bandwidth", "1")
	must(t, g.here.EndCopy(t.Context(), g.def.UUID)) // Otherwise no other job could begin.
	g.write("write -P 3 2M 4k", "write -z 4M 2M", "write -z 44M 64k", "write -P 3 46M 64k")
	crawl := func(job ...string) {
		g.lab.Virsh("kvm1", append(job, "--bytes", "--bandwidth", "1")...)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		wantError(t, job[0], g.here.CommitLayer(ctx, g.def.UUID, l, func(hypervisor.JobProgress) { cancel() }),
			context.Canceled)
		must(t, g.here.EndCopy(t.Context(), g.def.UUID))
		eventually(t, "the job's end", func() bool {
			return !strings.Contains(g.lab.Virsh("kvm1", "blockjob", g.def.Name, "vda"), "%")
		})
		g.write("write -P 4 8M 4k")
		g.compare(g.here, l.Top)
	}
	crawl("blockpull", g.def.Name, "vda")
	if stops {
		g.lab.Virsh("kvm1", "blockpull", g.def.Name, "vda", "--base", image, "--wait")
		crawl("blockcopy", g.def.Name, "vda", l.Base, "--shallow", "--reuse-external", "--transient-job")
		must(t, g.here.DestroyDomain(t.Context(), g.def.UUID))
	}
	g.commit(l)
	g.compare(g.here, l.Base)
}
