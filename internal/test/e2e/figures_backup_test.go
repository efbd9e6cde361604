//go:build lab

package e2e

import (
	"fmt"
	"os"
	"path"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/novaplan/novaplan/internal/test/tooltest"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

const backedUpInFull = `
volume "data" {
  size = "8GiB"
  pool = pool.shared
}

instance "db" {
  state      = "stopped"
  flavor     = flavor.tiny
  pool       = pool.shared
  boot_order = ["disk"]
  attach { volume = volume.data }
  backup {
    interval   = "24h"
    folder     = "%s"
    full_every = 1
    keep       = 1
  }
}
`

// TestFiguresOfABackup compares the processor time of a full backup into a folder with that of qemu-img and zstd. Half
// of the 2 GiB is random. It counts the whole machine, which must be idle otherwise.
func TestFiguresOfABackup(t *testing.T) {
	tier.Of(t, tier.Manual)
	tooltest.Need(t, "zstd")
	f := newCounterFleet(t, 1, fmt.Sprintf(backedUpInFull, t.TempDir()))
	f.apply()
	files, err := filepath.Glob(filepath.Join(f.lab.Shared.Outside, "*-volume.qcow2"))
	f.must(err)
	onHost := func(script string) {
		f.lab.Exec("kvm1", "sh", "-ec", script, path.Join(f.lab.Shared.Inside, filepath.Base(files[0])))
	}
	onHost(`for n in $(seq 0 15); do head -c 64M /dev/urandom >$0.random
		qemu-io -c "write -s $0.random $((n*512))M 64M" -c "write -P 7 $((n*512+64))M 64M" $0; done; rm $0.random`)
	var ours, theirs []time.Duration
	for range (*figureRounds + copyRounds - 1) / copyRounds {
		began := f.machineTime()
		f.run("backup", "instance.db").ok()
		between := f.machineTime()
		onHost(`qemu-img convert -O qcow2 $0 $0.copy; zstd -q --rm $0.copy; zstd -qt $0.copy.zst; rm $0.copy.zst`)
		ours, theirs = append(ours, between-began), append(theirs, f.machineTime()-between)
	}
	fmt.Printf("| processor time | novaplan and its host | qemu-img, zstd and its test | ratio |\n|---|---|---|---|\n"+
		"| full backup of 2 GiB | %s | %s | %.1f |\n",
		shown(median(ours)), shown(median(theirs)), median(ours).Seconds()/median(theirs).Seconds())
}

// machineTime returns the time that all processors have worked.
func (f *fleet) machineTime() (sum time.Duration) {
	stat, err := os.ReadFile("/proc/stat")
	f.must(err)
	for _, column := range []int{1, 2, 3, 6, 7} { // user, nice, system and both kinds of interrupts
		ticks, err := strconv.Atoi(strings.Fields(string(stat))[column])
		f.must(err)
		sum += time.Duration(ticks) * 10 * time.Millisecond
	}
	return sum
}
