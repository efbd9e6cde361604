//go:build lab

package libvirt_test

import (
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/novaplan/novaplan/internal/test/labtest"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// TestRangesByContent compares a running guest's overlay with a flat replica, which is then spoilt in several ways.
func TestRangesByContent(t *testing.T) {
	tier.Of(t, tier.All)
	for _, release := range []string{"bookworm", "trixie"} {
		t.Run(release, func(t *testing.T) {
			traits := []string{"user=libvirt-qemu"}
			if release != "bookworm" {
				traits = append(traits, "release="+release)
			}
			g := newReplicatedGuest(t, labtest.Up(t, 2, labtest.Traits("kvm1", traits...), labtest.Traits("kvm2", traits...)))
			g.write("write -P 2 1M 5M", "write -P 2 12G 1M", "write -P 0 13G 1M", "write -z -u 32M 16M")
			g.round(false)
			whole, first := hypervisor.Range{Length: replicatedBytes}, hypervisor.Range{Length: hypervisor.PieceBytes}
			late := hypervisor.Range{Offset: 12 << 30, Length: 2 << 30}
			want := map[hypervisor.Range]string{}
			for _, r := range []hypervisor.Range{whole, first, late} {
				want[r] = g.sumOfGuest(r)
			}
			replica := g.there.outside(g.there.base)
			intact, err := os.ReadFile(replica)
			must(t, err)
			for _, c := range []struct {
				change  string
				differs []hypervisor.Range
			}{
				{"write -z -u 13G 1M", nil}, {"write -P 0 14G 64k", nil},
				{"write -P 7 100k 512", []hypervisor.Range{whole, first}},
				{"write -P 7 16777215 1", []hypervisor.Range{whole, first}},
				{"write -P 7 16M 1", []hypervisor.Range{whole}},
				{"write -z -u 12G 1M", []hypervisor.Range{whole, late}},
				{"write -P 7 17179869183 1", []hypervisor.Range{whole}},
			} {
				g.run("qemu-io", "-d", "unmap", "-c", c.change, replica)
				var differs []hypervisor.Range
				for _, r := range []hypervisor.Range{whole, first, late} {
					if got, err := g.sum(g.there, hypervisor.RangeOfFiles{Path: g.there.base, Range: r}); err != nil {
						t.Fatal(err)
					} else if got != want[r] {
						differs = append(differs, r)
					}
				}
				if !slices.Equal(differs, c.differs) {
					t.Errorf("after %q the ranges %v differ, want %v", c.change, differs, c.differs)
				}
				must(t, os.WriteFile(replica, intact, 0o600))
			}
			broken := slices.Clone(intact)
			broken[binary.BigEndian.Uint64(broken[40:])+6] |= 2 // The first L2 table then lies within a cluster.
			must(t, os.WriteFile(replica, broken, 0o600))
			if _, err := g.sum(g.there, hypervisor.RangeOfFiles{Path: g.there.base, Range: first}); !errors.Is(err,
				hypervisor.ErrUnreadable) {
				t.Errorf("a replica with a broken table gives %v", err)
			}
			must(t, os.WriteFile(replica, intact, 0o600))
			beyond := hypervisor.RangeOfFiles{Path: g.there.base, Range: hypervisor.Range{Length: 2 * replicatedBytes}}
			if _, err := g.sum(g.there, beyond); !errors.Is(err, hypervisor.ErrUnreadable) {
				t.Errorf("a replica that is too short gives %v", err)
			}
			g.write("write -P 3 5M 100k")
			g.round(true) // The ranges have left its mark alone.
		})
	}
}

// sumOfGuest copies a range of the guest's disk, and returns the checksum of that copy below an empty layer.
func (g *replicatedGuest) sumOfGuest(r hypervisor.Range) string {
	g.Helper()
	began, copied := time.Now(), hypervisor.RangeCopy{Path: g.disk, To: g.create(g.here, ""), Range: r}
	must(g.T, g.here.CopyRange(g.Context(), g.def.UUID, copied, hypervisor.MarkPrefix+rand.Text(), nil))
	copying := time.Since(began)
	sum, err := g.sum(g.here, hypervisor.RangeOfFiles{Path: g.create(g.here, ""), Below: []string{copied.To}, Range: r})
	must(g.T, err)
	g.Logf("%+v is copied in %s, and summed in %s", r, copying, time.Since(began)-copying)
	return sum
}

func (g *replicatedGuest) sum(on *layerHost, r hypervisor.RangeOfFiles) (string, error) {
	sums, err := on.SumRange(g.Context(), g.def.UUID, r, func(_, _ int64) {})
	return fmt.Sprintf("%x", sums), err
}
