//go:build lab

package e2e

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/novaplan/novaplan/internal/test/labtest"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// TestFiguresOfEncryption prints the median of both hosts' processor time for a move, encrypted and in plain text.
func TestFiguresOfEncryption(t *testing.T) {
	tier.Of(t, tier.Manual)
	lab := labtest.Up(t, 2, labtest.Traits("kvm1", unprivileged), labtest.Traits("kvm2", unprivileged))
	f := newReadmeFleet(t, lab, lab.GuestImage())
	f.editSpec(`ram +=.*`, `ram = "2GiB"`)
	f.apply()
	measure := func(what string, flags ...string) {
		used := map[string][]time.Duration{}
		for range min(*figureRounds, 5) {
			for _, choice := range []string{"never", "auto"} {
				f.write("migration.np.hcl", `migration { native_tls = "`+choice+`" }`)
				f.apply()
				before := f.timeOfHostsAndTheirDead()
				f.migrator(flags...)()
				used[choice] = append(used[choice], f.timeOfHostsAndTheirDead()-before)
			}
		}
		middle := func(all []time.Duration) float64 { return slices.Sorted(slices.Values(all))[len(all)/2].Seconds() }
		plain, encrypted := middle(used["never"]), middle(used["auto"])
		t.Logf("| %s | %.1f s | %.1f s | %.2f |", what, plain, encrypted, encrypted/plain)
	}
	f.ask(privateGuest, "mkdir /full; mount -t tmpfs -o size=1g none /full; yes | head -c 1000000 >/full/part; "+
		"for i in $(seq 1000); do cat /full/part; done >/full/whole")
	measure("live, with 1 GB of memory in use")
	f.editSpec(`ram +=.*`, `ram = "128MiB"`)
	f.apply()
	for _, at := range []string{"0", "512M"} {
		f.writeTo(privateGuest, 1, "write -P 0xd5 "+at+" 512M")
	}
	measure("live, with 1 GiB on the disk")
	f.run("stop", "-auto-approve", privateGuest).ok()
	measure("cold, with 1 GiB on the disk", "-cold")
}

// timeOfHostsAndTheirDead is hostTime with the QEMUs that have ended, whose time goes to the lab's tini.
func (f *fleet) timeOfHostsAndTheirDead() time.Duration {
	sum := f.hostTime()
	processes, _ := filepath.Glob("/proc/[0-9]*") // The pattern is well-formed.
	for _, dir := range processes {
		if line, _ := os.ReadFile(dir + "/cmdline"); bytes.HasPrefix(line, []byte("tini")) &&
			bytes.Contains(line, []byte(f.lab.Name)) {
			sum += processTime(dir)
		}
	}
	return sum
}
