//go:build lab

package libvirt_test

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/google/uuid"

	"github.com/novaplan/novaplan/internal/test/labtest"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// markedGuest has a raw disk and a qcow2 disk, and writes the same to both.
type markedGuest struct {
	*testing.T
	lab    *labtest.Lab
	host   hypervisor.Host
	pool   hypervisor.Pool
	def    hypervisor.Definition
	mark   string      // of the newest backup
	chains [2][]string // the copies of each disk, the newest first
}

const markedBytes = 64<<20 + 1024 // The last cluster is not whole.

// TestMarksInMemory compares chains of copies of a raw disk with the disk, after all that may happen between backups.
func TestMarksInMemory(t *testing.T) {
	tier.Of(t, tier.All)
	for _, release := range []string{"bookworm", "trixie"} {
		t.Run(release, func(t *testing.T) {
			traits := []string{"user=libvirt-qemu"}
			if release != "bookworm" {
				traits = append(traits, "release="+release)
			}
			g := newMarkedGuest(t, labtest.Up(t, 1, labtest.Traits("kvm1", traits...)))
			g.write("write -P 1 0 48M", "write -P 1 64M 1k")
			g.backUp("the first", false, true)
			g.write("write -P 2 5M 100k", "write -z -u 1M 1M", "write -P 0 3M 64k", "discard 8M 1M", "write -z 64M 1k")
			g.backUp("writes and zeros", true, false)
			v, err := g.host.GetVolume(t.Context(), g.pool, path.Base(g.chains[0][0]))
			if err != nil || v.FileBytes > 2<<20 {
				t.Errorf("the changes take %d bytes: %v", v.FileBytes, err)
			}
			g.backUp("no write", true, false)
			g.failAttempts()
			g.writeMeanwhile()
			g.lab.Virsh("kvm1", "managedsave "+g.def.Name+"; start "+g.def.Name)
			g.backUp("a managed save", false, false)
		})
	}
}

func newMarkedGuest(t *testing.T, lab *labtest.Lab) *markedGuest {
	g := &markedGuest{T: t, lab: lab, host: openHost(t, "kvm1", lab.Hosts[0].URI)}
	g.pool, g.def = hypervisor.Pool{Path: lab.Hosts[0].Local.Inside}, smallDefinition(t, g.host)
	_, err := g.host.EnsurePool(t.Context(), g.pool)
	must(t, err)
	g.def.Disks = []hypervisor.Disk{
		{Path: g.empty("raw"), Format: "raw", Role: hypervisor.DiskRoot},
		{Path: g.empty("qcow2"), Format: "qcow2", Role: hypervisor.DiskEphemeral},
	}
	must(t, g.host.DefineDomain(t.Context(), g.def))
	must(t, g.host.StartDomain(t.Context(), g.def.UUID))
	return g
}

func (g *markedGuest) empty(format string) string {
	v, err := createTemporary(g.T, g.host, g.pool, hypervisor.VolumeSpec{Format: format, Bytes: markedBytes})
	must(g.T, err)
	return v.Path
}

func (g *markedGuest) write(commands ...string) {
	var script []string
	for _, command := range append(commands, "flush") {
		for n := range g.def.Disks {
			script = append(script, fmt.Sprintf("qemu-monitor-command %s --hmp "+
				`'qemu-io -d /machine/peripheral/virtio-disk%d/virtio-backend "%s"'`, g.def.Name, n, command))
		}
	}
	g.lab.Virsh("kvm1", strings.Join(script, ";"))
}

// attempt makes a backup and keeps one mark, as an operation does. With meanwhile it is slow, and calls that once.
func (g *markedGuest) attempt(ctx context.Context, meanwhile func()) ([]bool, error) {
	var progress func(hypervisor.JobProgress)
	var limit int64
	if meanwhile != nil {
		once := sync.OnceFunc(meanwhile)
		limit, progress = 4<<20, func(hypervisor.JobProgress) { once() }
	}
	var copies []hypervisor.DiskCopy
	for _, d := range g.def.Disks {
		copies = append(copies, hypervisor.DiskCopy{
			Path: d.Path, To: g.empty("qcow2"), Since: g.mark, MarkInMemory: true, BytesPerSecond: limit,
		})
	}
	mark := hypervisor.MarkPrefix + rand.Text()
	done, err := g.host.BackUpDisks(ctx, hypervisor.OfDomain(g.def.UUID), copies, mark, progress)
	if err == nil {
		g.mark, mark = mark, g.mark
		for n, c := range copies {
			if !done.Incremental[n] {
				g.chains[n] = nil
			}
			g.chains[n] = slices.Insert(g.chains[n], 0, c.To)
		}
	} else {
		must(g.T, g.host.EndCopy(g.Context(), g.def.UUID))
	}
	if mark != "" {
		must(g.T, g.host.DropMarks(g.Context(), hypervisor.OfDomain(g.def.UUID), []string{mark}))
	}
	eventually(g.T, "keep nothing but one mark in each disk", func() bool {
		nodes := g.lab.Virsh("kvm1", "qemu-monitor-command", g.def.Name, `{"execute":"query-named-block-nodes"}`)
		return strings.Count(nodes, `"recording"`) == 2 &&
			!strings.Contains(nodes, copies[0].To) && !strings.Contains(nodes, copies[1].To)
	})
	return done.Incremental, err
}

func (g *markedGuest) backUp(after string, rawAdds, first bool) {
	g.Helper()
	if got, err := g.attempt(g.Context(), nil); err != nil || !slices.Equal(got, []bool{rawAdds, !first}) {
		g.Fatalf("after %s, the copies are incremental: %v, %v", after, got, err)
	}
	for n, d := range g.def.Disks {
		g.lab.Exec("kvm1", "qemu-img", "compare", "-U", d.Path, g.merge(n))
	}
}

func (g *markedGuest) merge(n int) string {
	merged := g.empty("qcow2")
	must(g.T, g.host.CopyVolume(g.Context(), uuid.NewString(), hypervisor.VolumeCopy{
		From: hypervisor.Content{Path: g.chains[n][0], Format: "qcow2"}, Below: g.chains[n][1:],
		To: hypervisor.Content{Path: merged, Format: "qcow2"},
	}, nil))
	return merged
}

// failAttempts abandons one backup and has virsh abort another. The next must have what they had copied.
func (g *markedGuest) failAttempts() {
	g.write("write -P 3 10M 30M")
	ctx, cancel := context.WithCancel(g.Context())
	if _, err := g.attempt(ctx, cancel); err == nil {
		g.Fatal("an abandoned backup has succeeded")
	}
	_, err := g.attempt(g.Context(), func() { g.lab.Virsh("kvm1", "domjobabort", g.def.Name) })
	if !errors.Is(err, hypervisor.ErrAborted) {
		g.Fatalf("an aborted backup ends with %v", err)
	}
	g.backUp("failed attempts", true, false)
}

// writeMeanwhile overwrites dirty and clean blocks during a backup. Only the next one may have that.
func (g *markedGuest) writeMeanwhile() {
	g.write("write -P 4 10M 30M")
	_, err := g.attempt(g.Context(), func() { g.write("write -P 5 39M 2M", "write -z -u 36M 1M", "write -P 5 50M 4k") })
	must(g.T, err)
	for n := range g.chains {
		g.lab.Exec("kvm1", "qemu-io", "-c", "read -P 4 10M 30M", "-c", "read -P 1 40M 8M", "-c", "read -P 0 50M 4k",
			g.merge(n))
	}
	g.backUp("writes during a backup", true, false)
}
