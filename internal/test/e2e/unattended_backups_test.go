//go:build lab

package e2e

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httputil"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/test/labtest"
	"github.com/novaplan/novaplan/internal/test/s3test"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// backedUpSite has guests on local disks, their backups on a NAS, and copies in a bucket, as the manual has it.
const backedUpSite = `
novaplan { fleet = "e2e" }

pool "local" { path = "/var/lib/libvirt/images" }

pool "nas" {
  path   = "/srv/shared"
  shared = true
}

backup {
  at      = "01:00"
  pool    = pool.nas
  copy_to = bucket.far
}

image "os" {
  source   = "%[1]s/os.qcow2"
  checksum = "sha256:%[2]x"
}

flavor "tiny" {
  vcpus = 1
  ram   = "128MiB"
  disk  = "128MiB"
}

network "lan" {
  bridge          = "br0"
  cidr            = "%[3]s.0/24"
  allocation_pool = ["%[3]s.101", "%[3]s.199"]
}

security_group "ssh" {
  ingress {
    protocol = "tcp"
    ports    = [22]
  }
}

volume "data" {
  size = "64MiB"
  pool = pool.local
}

instance "db" {
  flavor           = flavor.tiny
  image            = image.os
  pool             = pool.local
  priority         = 10
  shutdown_timeout = "1s"
  security_groups  = [security_group.ssh]
  nic { network = network.lan }
  attach { volume = volume.data }
  backup { bandwidth = 8 }
  lifecycle { prevent_destroy = true }
}

instance "web" {
  count            = 2
  flavor           = flavor.tiny
  image            = image.os
  pool             = pool.local
  shutdown_timeout = "1s"
  nic { network = network.lan }
}
`

var backedUpGuests = []string{siteDB, "instance.web[0]", "instance.web[1]"}

// TestSiteOutlivesItsNASAndItsLoss lets the backups' NAS hang in the middle of a backup. Then all servers, the host and
// the NAS are lost, and one command brings the guests back on another host, from the repository, the bucket and the key.
func TestSiteOutlivesItsNASAndItsLoss(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	s := newEmptySite(t, labtest.Up(t, 2, labtest.Traits("kvm1", "shared=squash")))
	image, err := os.ReadFile(s.image)
	s.must(err)
	s.put("checkout/prod/site.np.hcl", fmt.Sprintf(backedUpSite, s.intra, sha256.Sum256(image), s.subnet()))
	s.put("checkout/prod/offsite.np.hcl", s.serveBucket())
	s.put("checkout/prod/hosts.np.hcl", fmt.Sprintf(siteHost, "kvm1", s.lab.Hosts[0].SSHURI(), ""))
	s.push("Run three guests")
	s.found(fmt.Sprintf(siteSettings, s.root))
	for _, guest := range backedUpGuests {
		s.runs(guest, "")
		s.markers[guest] = s.marker(guest)
	}

	s.writeNoise("0")
	s.outlivesHangingNAS()
	s.run(append([]string{"backup", "-auto-approve"}, backedUpGuests...)...).ok()
	s.writeNoise("16M")
	s.run("backup", "-auto-approve", siteDB).ok()
	s.isQuiet()
	expected, before := filepath.Join(s.lab.Hosts[1].Local.Outside, "expected"), s.identities()
	s.shell(`qemu-img convert -U -O qcow2 "$0" "$1"`,
		filepath.Join(s.lab.Hosts[0].Local.Outside, filepath.Base(s.disksOf(siteDB)["vdb"])), expected)

	for _, m := range s.members {
		s.kill(m)
		s.must(os.RemoveAll(filepath.Dir(m.config)))
	}
	s.lab.KillHost("kvm1")
	s.shell(`rm -r "$0"/np-backup-*`, s.lab.Shared.Outside)
	s.put("checkout/prod/hosts.np.hcl", fmt.Sprintf(siteHost, "kvm2", s.lab.Hosts[1].SSHURI(), ""))
	s.push("Replace the lost host")
	s.found("")
	restore := []string{"restore", "-all", "-from", "bucket.far", "-auto-approve"}
	unanswered := s.checkout().begin(restore...)
	s.must(unanswered.stdin.Close())
	unanswered.wait().exits(1).says("-originals-off")
	s.checkout().run(append(restore, "-originals-off")...).ok()

	for _, guest := range backedUpGuests {
		s.hasItsDisk(guest)
	}
	same(s.fleet, "guests", s.identities(), before)
	s.lab.Exec("kvm2", "qemu-img", "compare", "-U", s.disksOf(siteDB)["vdb"], "/var/lib/libvirt/images/expected")
	s.wantInXML(siteDB, map[string]int{"<filterref": 1})
	running := s.lab.Virsh("kvm2", "list", "--persistent")
	s.checkout().run(append(restore, "-originals-off")...).ok()
	same(s.fleet, "domains after a second restore", []string{s.lab.Virsh("kvm2", "list", "--persistent")}, []string{running})
	s.checkout().settled()
}

// serveBucket starts an S3 server that the lab's machines reach, and returns its blocks.
func (s *site) serveBucket() string {
	bucket := s3test.Start(s.t)
	listener, err := net.Listen("tcp", s.lab.Gateway+":0")
	s.must(err)
	server := &http.Server{Handler: httputil.NewSingleHostReverseProxy(bucket.EndpointURL())}
	go func() { _ = server.Serve(listener) }()
	s.t.Cleanup(func() { _ = server.Close() })
	blocks := offsiteBlocks(s.t, bucket, filepath.Join(s.root, "backup.key"))
	return strings.Replace(blocks, bucket.EndpointURL().Host, listener.Addr().String(), 1)
}

// writeNoise has the database write 32 MiB of random bytes to its volume.
func (s *site) writeNoise(at string) {
	const noise = "/var/lib/libvirt/images/noise"
	s.lab.Exec("kvm1", "sh", "-c", "head -c 32M /dev/urandom >"+noise)
	s.writeTo(siteDB, 1, "write -s "+noise+" "+at+" 32M")
	s.writeTo(siteDB, 1, "flush")
	s.lab.Exec("kvm1", "rm", noise)
}

// outlivesHangingNAS stops the NAS while the database's backup is written to it, and then kills the leader.
func (s *site) outlivesHangingNAS() {
	s.t.Helper()
	web := s.instance(backedUpGuests[1])
	backup := s.begin("backup", "-auto-approve", siteDB)
	s.fleet.until(func() bool {
		return exec.Command("sh", "-c", `find "$0" -type f -size +2M | grep -q .`, s.lab.Shared.Outside).Run() == nil
	})
	resume := s.hangNAS()
	leader := s.leader()
	s.kill(leader)
	s.start(leader)
	s.await("status names the NAS", func(all *wire.Status) error {
		if !slices.ContainsFunc(all.Attention, func(a wire.Attention) bool {
			return a.Kind == "storage_missing" && strings.Contains(a.Problem, "/srv/shared")
		}) {
			return errors.New("it doesn't")
		}
		return nil
	})
	first := s.ticks(siteDB)[siteDB]
	s.lab.Virsh("kvm1", "destroy", web.Domain)
	s.fleet.until(func() bool { return slices.Contains(s.domains(), "kvm1 running "+web.Domain) })
	s.hasItsDisk(web.Address)
	const threeWrites = 48 // The guest stops counting while it waits for a write.
	s.retry(time.Second, func() error {
		if now := s.ticks(siteDB)[siteDB]; now.Boots != first.Boots || now.Count < first.Count+threeWrites {
			return fmt.Errorf("the database has come from %+v to %+v", first, now)
		}
		return nil
	})
	s.run("status").neverSays("unreachable")
	resume()
	if err := backup.wait().err(); err != nil {
		s.t.Logf("the backup that met the hanging NAS: %v", err)
		s.run("status").says("its last backup failed")
		s.run("backup", "-auto-approve", siteDB).ok()
	}
	s.isQuiet()
}

// hangNAS stops the processes through which the first host reaches the share, as a hard mount hangs.
func (s *site) hangNAS() (resume func()) {
	pids, err := exec.Command("ip", "netns", "pids", s.lab.Hosts[0].Netns).Output()
	s.must(err)
	var stopped []int
	resume = func() {
		for _, pid := range stopped {
			_ = syscall.Kill(pid, syscall.SIGCONT) // It may have ended.
		}
		stopped = nil
	}
	s.t.Cleanup(resume)
	for word := range strings.FieldsSeq(string(pids)) {
		if name, _ := os.ReadFile("/proc/" + word + "/comm"); string(name) == "bindfs\n" {
			pid, _ := strconv.Atoi(word)
			s.must(syscall.Kill(pid, syscall.SIGSTOP))
			stopped = append(stopped, pid)
		}
	}
	if len(stopped) == 0 {
		s.t.Fatal("no process serves the share")
	}
	return resume
}

// identities lists the UUID, the MAC and the address of each guest.
func (s *site) identities() (all []string) {
	for _, guest := range backedUpGuests {
		in := s.instance(guest)
		all = append(all, fmt.Sprint(guest, in.UUID, in.NICs[0].MAC, in.Addresses))
	}
	return all
}
