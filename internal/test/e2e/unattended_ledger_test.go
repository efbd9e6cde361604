//go:build lab

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
)

const (
	siteLedger     = "instance.ledger"
	siteLedgerCopy = "instance.ledger_held"

	// ledgerStart is the sector before the first entry, on the root disk and on the volume.
	ledgerStart = 240000

	// ledgerBlocks has a protected guest that fills one sector after the other with a byte that follows from its number.
	// After a boot it goes on where its volume says.
	ledgerBlocks = `
pool "local" { path = "/var/lib/libvirt/images" }

image "linux" { source = "%s/linux.qcow2" }

volume "entries" {
  size            = "128MiB"
  pool            = pool.local
  trash_retention = "1s"
  lifecycle { prevent_destroy = true }
}

instance "ledger" {
  flavor           = flavor.tiny
  image            = image.linux
  pool             = pool.local
  shutdown_timeout = "1s"
  trash_retention  = "1s"
  on_host_loss     = "restore"
  replica { interval = "10s" }
  lifecycle { prevent_destroy = true }
  attach { volume = volume.entries }
  user_data = <<-EOT
    #!/bin/sh
    for disk in /sys/block/vd*; do
      [ "$(cat $disk/serial)" = entries ] && data=/dev/$(basename $disk)
    done
    put() { dd of=$1 bs=512 seek=$((%d+$2)) count=1 iflag=fullblock conv=notrunc,fsync 2>/dev/null; }
    entry() { head -c 512 /dev/zero | tr '\0' "\\$(printf %%o $((n%%255+1)))" | put $1 $n; }
    n=$(dd if=$data bs=512 skip=%[2]d count=1 2>/dev/null | tr -dc 0-9)
    echo "resumes after $${n:-0}" >/dev/ttyS0
    while n=$((n+1)); entry /dev/vda && entry $data && echo $n | put $data 0; do
      echo "stored $n." >/dev/ttyS0
      usleep 500000
    done
  EOT
}
`
)

// recoversLostEntries cuts off the host of a protected guest that writes a ledger. The guest must fail over unasked.
// Once the trash has deleted all that has expired, the entries that it has lost must be in a second guest.
func (s *site) recoversLostEntries() {
	s.t.Helper()
	s.put("checkout/prod/ledger.np.hcl", fmt.Sprintf(ledgerBlocks, s.intra, ledgerStart))
	s.push("Keep a ledger")
	s.runs(siteLedger, "")
	s.markers[siteLedger] = s.marker(siteLedger)
	s.fleet.hears(s.serial(siteLedger), `stored \d+`)
	safe := s.lastInLog(s.instance(siteLedger), `stored (\d+)\.`)
	s.awaitRound(siteLedger)

	was := s.instance(siteLedger)
	s.lab.Cut(was.HostName) // The guest writes on until its host is switched off.
	s.runs(siteLedger, was.HostName)
	s.hasItsDisk(siteLedger)
	s.fleet.hears(s.serial(siteLedger), `stored \d+`)
	kept, last := s.lastInLog(s.instance(siteLedger), `resumes after (\d+)`), s.lastInLog(was, `stored (\d+)\.`)
	if s.t.Logf("the guest had stored %d entries, and goes on with %d", last, kept); kept < safe || kept >= last {
		s.t.Fatalf("the replica must have entry %d, and lack entry %d", safe, last)
	}
	s.lab.Join(was.HostName)
	s.run("unfence", "-auto-approve", was.HostName).ok()
	s.outlastsRetention(was.HostName)

	before := s.ticks(siteLedger)
	advice := regexp.MustCompile("`novaplan (restore " + siteLedgerCopy + " -trash [^` ]+)").
		FindStringSubmatch(s.run("status").ok().says("whose last writes may exist nowhere else").stdout)
	s.checkout().run(append(strings.Fields(advice[1]), "-auto-approve")...).ok()
	s.shell(`sed -i '/state *= "stopped"/d' "$0"`, filepath.Join(s.checkout().dir, "restored-ledger-held.np.hcl"))
	s.push("Read the lost entries")
	s.runs(siteLedgerCopy, "")
	s.markers[siteLedgerCopy] = s.markers[siteLedger]
	s.hasItsDisk(siteLedgerCopy)
	s.hasEntries(siteLedgerCopy, last)
	s.ranOn(before)
	s.isQuiet()
}

// lastInLog returns the number in the last match of a pattern in a guest's serial log.
func (s *site) lastInLog(in wire.Instance, pattern string) int {
	s.t.Helper()
	log, err := os.ReadFile(s.lab.SerialLog(in.HostName, in.Domain))
	s.must(err)
	all := regexp.MustCompile(pattern).FindAllStringSubmatch(string(log), -1)
	if len(all) == 0 {
		s.t.Fatalf("the log of %s on %s lacks %q:\n%s", in.Address, in.HostName, pattern, log)
	}
	n, err := strconv.Atoi(all[len(all)-1][1])
	s.must(err)
	return n
}

// outlastsRetention has the trash emptied after the retention of the ledger's old disks. That must delete only their
// config drive, and the temporary files of a round if one was under way.
func (s *site) outlastsRetention(host string) {
	s.t.Helper()
	has := func(least, most int) func(*wire.Status) error {
		return func(all *wire.Status) error {
			left := slices.DeleteFunc(all.Trash, func(t wire.Trash) bool { return t.Instance != siteLedger })
			isEarly := func(t wire.Trash) bool { return t.Expires.After(time.Now()) }
			isAway := func(h wire.Host) bool { return h.Name == host && h.Fencing != nil }
			if len(left) < least || len(left) > most || slices.ContainsFunc(left, isEarly) ||
				slices.ContainsFunc(all.Hosts, isAway) {
				return fmt.Errorf("the trash has %+v, and the hosts are %+v", left, all.Hosts)
			}
			return nil
		}
	}
	s.await("the host is back, and the retention is over", has(3, 4))
	// A rename brings housekeeping forward.
	s.shell(`sed -i 's/image "linux"/image "busybox"/; s/image\.linux/image.busybox/' "$0"`,
		filepath.Join(s.checkout().dir, "ledger.np.hcl"))
	s.put("checkout/prod/moved.np.hcl", "moved {\n  from = image.linux\n  to   = image.busybox\n}\n")
	s.push("Rename an image")
	s.await("the trash has only the held disks", has(2, 2))
}

// hasEntries fails the test unless both disks of a guest have the entries of the ledger up to a number.
func (s *site) hasEntries(guest string, last int) {
	s.t.Helper()
	in := s.instance(guest)
	files := regexp.MustCompile(`/\S+\.qcow2`).FindAllString(s.lab.Virsh(in.HostName, "domblklist", in.Domain), -1)
	if len(files) != 2 {
		s.t.Fatalf("%s has the disks %q", guest, files)
	}
	for _, file := range files {
		command := []string{"qemu-io", "-r", "-U", file}
		for n := 1; n <= last; n++ {
			command = append(command, "-c", fmt.Sprintf("read -q -P %d %d 512", n%255+1, (ledgerStart+n)*512))
		}
		s.lab.Exec(in.HostName, command...)
	}
}
